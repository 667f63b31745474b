#include "seshat/clients/parameters.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <limits>
#include <ranges>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/clients/command_text.h"
#include "seshat/clients/subscriptions.h"

namespace seshat {
namespace {

constexpr std::string_view kIdleTimeout = "timeout";
constexpr std::uint64_t kConfigSecondsMax = std::numeric_limits<std::int32_t>::max();

// What CONFIG SET can change.
struct Setting {
  std::string_view name;
  RuntimeSettings::Value RuntimeSettings::* value = nullptr;
  bool is_bytes = false;  // taken with a unit, too
  bool is_signed = false;
};
// Those that are no numbers.
constexpr std::string_view kRedirect = "cluster-redirect";
constexpr std::string_view kPipelineOrder = "pipeline-order";
constexpr std::array<std::string_view, kLogLevelsOfRedis.size()> kLogLevelNames = {
    "debug", "verbose", "notice", "warning"};

// Some have an older name, which Redis shows as a parameter of its own.
constexpr Setting kSettings[] = {
    {"acllog-max-len", &RuntimeSettings::access_log_entries},
    {"busy-reply-threshold", &RuntimeSettings::busy_after_ms},
    {kRedirect, &RuntimeSettings::redirects},
    {"hash-max-listpack-entries", &RuntimeSettings::hash_entries},
    {"hash-max-listpack-value", &RuntimeSettings::hash_value_bytes, true},
    {"hash-max-ziplist-entries", &RuntimeSettings::hash_entries},
    {"hash-max-ziplist-value", &RuntimeSettings::hash_value_bytes, true},
    {"latency-monitor-threshold", &RuntimeSettings::latency_above_ms},
    {"list-compress-depth", &RuntimeSettings::list_blocks_not_compressed},
    {"list-max-listpack-size", &RuntimeSettings::list_block_size, false, true},
    {"list-max-ziplist-size", &RuntimeSettings::list_block_size, false, true},
    {kLogLevelParameter, &RuntimeSettings::log_level},
    {"lua-time-limit", &RuntimeSettings::busy_after_ms},
    {kMemoryParameter, &RuntimeSettings::memory_bytes_max, true},
    {kEventsParameter, &RuntimeSettings::keyspace_events},
    {kPipelineOrder, &RuntimeSettings::orders_by_key},
    {"set-max-intset-entries", &RuntimeSettings::set_entries},
    {"set-max-listpack-entries", &RuntimeSettings::set_listpack_entries},
    {"set-max-listpack-value", &RuntimeSettings::set_listpack_value_bytes},
    {"slowlog-log-slower-than", &RuntimeSettings::slow_above_us, false, true},
    {"slowlog-max-len", &RuntimeSettings::slow_log_entries},
    {kIdleTimeout, &RuntimeSettings::idle_timeout_seconds},
    {"tracking-table-max-keys", &RuntimeSettings::tracked_keys_max},
    {"traffic-samples-per-second", &RuntimeSettings::samples_per_second},
    {"zset-max-listpack-entries", &RuntimeSettings::sorted_set_entries},
    {"zset-max-listpack-value", &RuntimeSettings::sorted_set_value_bytes, true},
    {"zset-max-ziplist-entries", &RuntimeSettings::sorted_set_entries},
    {"zset-max-ziplist-value", &RuntimeSettings::sorted_set_value_bytes, true},
};

std::string TextOf(const Setting& setting, std::uint64_t value) {
  if (setting.name == kEventsParameter) return EventKindsText(value);
  if (setting.name == kRedirect) return value != 0 ? "yes" : "no";
  if (setting.name == kPipelineOrder) return value != 0 ? "key" : "connection";
  if (setting.name == kLogLevelParameter) return std::string(kLogLevelNames.at(value));
  return setting.is_signed ? std::to_string(static_cast<std::int64_t>(value))
                           : std::to_string(value);
}

struct OutputLimitsChange {
  std::size_t client_class = 0;
  std::uint64_t hard_bytes = 0;
  std::uint64_t soft_bytes = 0;
  std::uint64_t soft_seconds = 0;
};

// "class hard soft seconds", any number of times.
std::expected<std::vector<OutputLimitsChange>, std::string_view> ParseOutputLimits(
    std::string_view text) {
  std::vector<std::string_view> words;
  for (const auto word : std::views::split(text, ' ')) words.emplace_back(word.begin(), word.end());
  if (words.size() % 4 != 0) {
    return std::unexpected("Wrong number of arguments in buffer limit configuration.");
  }
  std::vector<OutputLimitsChange> changes;
  for (std::size_t i = 0; i < words.size(); i += 4) {
    const std::string name =
        EqualsIgnoringCase(words[i], "replica") ? "slave" : InLowerCase(words[i]);
    const auto* const known = std::ranges::find(kClientClassNames, name);
    if (known == kClientClassNames.end()) {
      return std::unexpected("Invalid client class specified in buffer limit configuration.");
    }
    const std::optional<std::uint64_t> hard = ParseRedisBytes(words[i + 1]);
    const std::optional<std::uint64_t> soft = ParseRedisBytes(words[i + 2]);
    const auto seconds = static_cast<std::uint64_t>(ParseInteger(words[i + 3]).value_or(-1));
    if (!hard || !soft || seconds > kConfigSecondsMax) {
      return std::unexpected(
          "Error in hard, soft or soft_seconds setting in buffer limit configuration.");
    }
    changes.push_back(
        {static_cast<std::size_t>(known - kClientClassNames.begin()), *hard, *soft, seconds});
  }
  return changes;
}

std::expected<std::uint64_t, std::string_view> ParseLogLevel(std::string_view text) {
  const auto* const level = std::ranges::find_if(
      kLogLevelNames, [&](std::string_view name) { return EqualsIgnoringCase(name, text); });
  if (level != kLogLevelNames.end()) return level - kLogLevelNames.begin();
  return std::unexpected(
      "argument(s) must be one of the following: debug, verbose, notice, warning");
}

// The value, or what is wrong with `text` in Redis's words.
std::expected<std::uint64_t, std::string_view> ParseValue(const Setting& setting,
                                                          std::string_view text) {
  if (setting.name == kEventsParameter) return ParseEventKinds(text);
  if (setting.name == kLogLevelParameter) return ParseLogLevel(text);
  if (setting.name == kRedirect) {
    if (EqualsIgnoringCase(text, "yes")) return 1;
    if (EqualsIgnoringCase(text, "no")) return 0;
    return std::unexpected("argument must be 'yes' or 'no'");
  }
  if (setting.name == kPipelineOrder) {
    if (EqualsIgnoringCase(text, "key")) return 1;
    if (EqualsIgnoringCase(text, "connection")) return 0;
    return std::unexpected("argument(s) must be one of the following: connection, key");
  }
  std::optional<std::uint64_t> value;
  if (setting.is_bytes) {
    value = ParseRedisBytes(text);
    if (!value) return std::unexpected("argument must be a memory value");
  } else {
    value = ParseInteger(text);  // a negative one becomes too large
    if (!value) return std::unexpected("argument couldn't be parsed into an integer");
  }
  if (setting.name == kIdleTimeout && *value > kConfigSecondsMax) {
    return std::unexpected("argument must be between 0 and 2147483647 inclusive");
  }
  if (!setting.is_signed && *value > std::numeric_limits<std::int64_t>::max()) {
    return std::unexpected("argument must be between 0 and 9223372036854775807 inclusive");
  }
  return *value;
}

const Setting* FindSetting(std::string_view name) {
  const auto* const setting = std::ranges::find(kSettings, name, &Setting::name);
  return setting == std::end(kSettings) ? nullptr : setting;
}

std::string KeyOfClientClass(std::size_t client_class) {
  return fmt::format("{} {}", kOutputLimitsParameter, kClientClassNames[client_class]);
}

}  // namespace

std::string_view RuntimeParameterName(std::string_view name) {
  if (name == kOutputLimitsParameter) return kOutputLimitsParameter;
  const Setting* const setting = FindSetting(name);
  if (setting == nullptr) return {};
  // The current name comes first in the table.
  return std::ranges::find(kSettings, setting->value, &Setting::value)->name;
}

std::vector<std::string> KeysOfParameter(std::string_view name) {
  if (name != kOutputLimitsParameter) return {std::string(name)};
  std::vector<std::string> keys;
  for (std::size_t i = 0; i < kClientClassNames.size(); ++i) keys.push_back(KeyOfClientClass(i));
  return keys;
}

std::expected<ParameterValues, std::string_view> ParseParameter(std::string_view name,
                                                                std::string_view text) {
  ParameterValues values;
  if (const Setting* const setting = FindSetting(name)) {
    const auto value = ParseValue(*setting, text);
    if (!value) return std::unexpected(value.error());
    values.emplace(name, text);
    return values;
  }
  const auto changes = ParseOutputLimits(text);
  if (!changes) return std::unexpected(changes.error());
  for (const OutputLimitsChange& change : *changes) {
    values[KeyOfClientClass(change.client_class)] =
        fmt::format("{} {} {}", change.hard_bytes, change.soft_bytes, change.soft_seconds);
  }
  return values;
}

bool IsServerWideParameter(std::string_view key) {
  return key == kEventsParameter || key == kIdleTimeout || key == "tracking-table-max-keys" ||
         key.starts_with(kOutputLimitsParameter);
}

std::string CanonicalParameterValue(std::string_view key, const std::string& text) {
  const Setting* const setting = FindSetting(key);
  if (setting == nullptr) return text;
  const auto value = ParseValue(*setting, text);
  if (!value) return text;
  std::string shown = TextOf(*setting, *value);
  // As in Redis, CONFIG GET omits n after A, although A does not include it.
  if (key == kEventsParameter && text.contains('n') && !shown.contains('n')) shown += 'n';
  return shown;
}

void StoreParameter(RuntimeSettings& settings, std::string_view key, const std::string& text) {
  if (const Setting* const setting = FindSetting(key)) {
    if (const auto value = ParseValue(*setting, text)) settings.*setting->value = *value;
    return;
  }
  const auto changes = ParseOutputLimits(JoinOutputLimits({{std::string(key), text}}));
  if (!changes) return;
  for (const OutputLimitsChange& change : *changes) {
    RuntimeSettings::ClassLimits& limits = settings.output_limits[change.client_class];
    limits.soft_seconds = change.soft_seconds;
    limits.soft_bytes = change.soft_bytes;
    limits.hard_bytes = change.hard_bytes;
  }
}

ParameterValues LoadParameters(const RuntimeSettings& settings) {
  ParameterValues values;
  for (const Setting& setting : kSettings) {
    values.emplace(RuntimeParameterName(setting.name), TextOf(setting, settings.*setting.value));
  }
  for (std::size_t i = 0; i < kClientClassNames.size(); ++i) {
    const RuntimeSettings::ClassLimits& limits = settings.output_limits[i];
    values[KeyOfClientClass(i)] = fmt::format("{} {} {}", limits.hard_bytes.load(),
                                              limits.soft_bytes.load(), limits.soft_seconds.load());
  }
  return values;
}

std::map<std::string, std::string> ShowParameters(const RuntimeSettings& settings) {
  std::map<std::string, std::string> shown;
  for (const Setting& setting : kSettings) {
    shown.emplace(setting.name, TextOf(setting, settings.*setting.value));
  }
  shown[kOutputLimitsParameter] = JoinOutputLimits(LoadParameters(settings));
  return shown;
}

std::string JoinOutputLimits(const ParameterValues& values) {
  std::string text;
  for (std::size_t i = 0; i < kClientClassNames.size(); ++i) {
    const auto limits = values.find(KeyOfClientClass(i));
    if (limits == values.end()) continue;
    text += fmt::format("{}{} {}", text.empty() ? "" : " ", kClientClassNames[i], limits->second);
  }
  return text;
}

std::optional<std::uint64_t> ParseRedisBytes(std::string_view text) {
  constexpr std::pair<std::string_view, std::uint64_t> kUnits[] = {
      {"", 1},          {"b", 1},        {"k", 1000},          {"kb", 1 << 10},
      {"m", 1'000'000}, {"mb", 1 << 20}, {"g", 1'000'000'000}, {"gb", 1 << 30}};
  const std::size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
  const auto* const unit = std::ranges::find_if(kUnits, [&](const auto& candidate) {
    return EqualsIgnoringCase(candidate.first, text.substr(digits));
  });
  if (unit == std::end(kUnits)) return std::nullopt;
  std::uint64_t number = 0;
  const bool fits =
      digits == 0 || std::from_chars(text.data(), text.data() + digits, number).ec == std::errc();
  if (!fits || number > std::numeric_limits<std::uint64_t>::max() / unit->second) {
    return std::nullopt;
  }
  return number * unit->second;
}

}  // namespace seshat
