// Texts into values of configuration fields, and what to say when that fails.
#pragma once

#include <chrono>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/config/node_config.h"

namespace seshat {

std::unexpected<Error> InvalidValue(std::string message);

// The unit of a duration that is given as a bare number.
struct SettingUnit {
  std::chrono::microseconds length = {};
  std::string_view name = {};
};
inline constexpr SettingUnit kSettingInMs{std::chrono::milliseconds(1), "milliseconds"};
inline constexpr SettingUnit kSettingInSeconds{std::chrono::seconds(1), "seconds"};

// Each gives kInvalidArgument with only what is allowed ("1 to 65535"): the caller knows the
// field's name and value.
Result<std::uint64_t> ParseNumber(std::string_view text, std::uint64_t min, std::uint64_t max);
Result<std::uint64_t> ParseBytes(std::string_view text, std::uint64_t min,
                                 std::uint64_t max = std::uint64_t{1} << 40);
Result<std::uint64_t> ParseDuration(std::string_view text, const SettingUnit& unit,
                                    std::uint64_t min, std::uint64_t max);
Result<NodeId> ParseNodeId(std::string_view text);
Result<bool> ParseSwitch(std::string_view text);
Result<LogLevel> ParseLevel(std::string_view text);
// One address of Redis's `bind`, which may be "*" or "::*".
Result<std::string> ParseRedisHost(std::string_view text);

bool IsHttpUrl(std::string_view text);

// One field: its description and how a text becomes its value.
struct FieldReader {
  ConfigField field;
  Status (*set)(NodeConfig& config, std::string_view text) = nullptr;
};

// The whole table, in the order of the documentation.
std::span<const FieldReader> FieldReaders();

}  // namespace seshat
