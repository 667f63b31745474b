#include "seshat/config/redis_parameters.h"

#include <chrono>
#include <cstdint>
#include <limits>

#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/try.h"
#include "seshat/clients/parameter_table.h"
#include "seshat/config/config_values.h"

namespace seshat {
namespace {

SettingUnit UnitOf(const RedisParameter& parameter) {
  if (parameter.unit == kSettingInMs.length) return kSettingInMs;
  if (parameter.unit == kSettingInSeconds.length) return kSettingInSeconds;
  return {parameter.unit, parameter.unit == std::chrono::minutes(1) ? "minutes" : "microseconds"};
}

Result<std::string> RedisLevelName(const std::string& text) {
  SESHAT_TRY_ASSIGN(const LogLevel level, ParseLevel(text));
  if (EqualsIgnoringCase(text, "verbose")) return text;  // CONFIG GET tells it from debug
  if (level == LogLevel::kDebug) return "debug";
  if (level == LogLevel::kInfo) return "notice";
  if (level == LogLevel::kWarn) return "warning";
  return InvalidValue("debug, verbose, notice, warning; for error use level in [log]");
}

constexpr std::uint64_t kNumberMax = std::numeric_limits<std::int64_t>::max();

// A node needs memory before it has any data, and above this limit it refuses writes.
Result<std::uint64_t> ParseMemoryLimit(const std::string& text) {
  SESHAT_TRY_ASSIGN(const std::uint64_t bytes, ParseBytes(text, 0, kNumberMax));
  if (bytes == 0 || bytes >= std::uint64_t{64} << 20) return bytes;
  return InvalidValue("0, or at least 64mb, because a lower limit would stop all writes");
}

}  // namespace

bool IsEffectiveRedisParameter(std::string_view name) {
  const RedisParameter* const parameter = FindRedisParameter(name);
  return parameter != nullptr && parameter->HasEffect();
}

Result<std::string> ToConfigSetValue(std::string_view name, const std::string& text) {
  const auto decimal = [](const Result<std::uint64_t>& number) -> Result<std::string> {
    if (!number) return std::unexpected(number.error());
    return std::to_string(*number);
  };
  const RedisParameter* const parameter = FindRedisParameter(name);
  if (parameter == nullptr || (parameter->is_signed && ParseInteger(text))) return text;
  switch (parameter->type) {
    case ParameterType::kCount:
      return decimal(ParseNumber(text, 0, kNumberMax));
    case ParameterType::kSizeOrPercent:
      if (text.ends_with('%')) return text;
      [[fallthrough]];
    case ParameterType::kSize:
      if (text.empty()) return text;
      return decimal(parameter->name == "maxmemory" ? ParseMemoryLimit(text)
                                                    : ParseBytes(text, 0, kNumberMax));
    case ParameterType::kDuration:
      return decimal(ParseDuration(text, UnitOf(*parameter), 0, kNumberMax));
    case ParameterType::kSwitch: {
      SESHAT_TRY_ASSIGN(const bool is_on, ParseSwitch(text));
      return is_on ? "yes" : "no";
    }
    case ParameterType::kLogLevel:
      return RedisLevelName(text);
    default:
      return text;
  }
}

}  // namespace seshat
