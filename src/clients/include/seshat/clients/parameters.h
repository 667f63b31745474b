// The parameters of CONFIG SET that take effect at run time: their names, their syntax and their
// places in RuntimeSettings.
#pragma once

#include <expected>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/clients/parameter_state.h"
#include "seshat/clients/runtime_settings.h"

namespace seshat {

inline constexpr char kEventsParameter[] = "notify-keyspace-events";
inline constexpr char kLogLevelParameter[] = "loglevel";
inline constexpr char kMemoryParameter[] = "maxmemory";
inline constexpr char kOutputLimitsParameter[] = "client-output-buffer-limit";

// Values by key. A key is a parameter's current name. Each class of client-output-buffer-limit can
// be set alone, so it has a key of its own: the name, a space and the class.
using ParameterValues = std::map<std::string, std::string>;

// Pre: `name` is a result of RuntimeParameterName, and not empty.
std::vector<std::string> KeysOfParameter(std::string_view name);
// Pre:    FindRedisParameter knows `name`.
// Errors: what is wrong with `text`, in Redis's words.
std::expected<ParameterValues, std::string_view> ParseParameter(std::string_view name,
                                                                std::string_view text);

// Whether programs that see one server expect CONFIG SET of this key or name to reach all nodes.
bool IsServerWideParameter(std::string_view key);
// The shortest form of a valid value, such as "1024" for "1kb". Other text is returned as it is.
std::string CanonicalParameterValue(std::string_view key, const std::string& text);

// Ignores a key or value that this version does not know.
void StoreParameter(RuntimeSettings& settings, std::string_view key, const std::string& text);
ParameterValues LoadParameters(const RuntimeSettings& settings);
// As CONFIG GET shows them: by name, including the older names.
std::map<std::string, std::string> ShowParameters(const RuntimeSettings& settings);
// The value of client-output-buffer-limit for the classes in `values`.
std::string JoinOutputLimits(const ParameterValues& values);

}  // namespace seshat
