#include "seshat/clients/parameters.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <limits>
#include <ranges>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/clients/command_text.h"
#include "seshat/clients/parameter_table.h"
#include "seshat/clients/subscriptions.h"

namespace seshat {
namespace {

constexpr std::string_view kIdleTimeout = "timeout";
constexpr std::uint64_t kConfigSecondsMax = std::numeric_limits<std::int32_t>::max();

// The words that a parameter of some types takes. Each stands for its index.
struct ParameterWords {
  std::vector<std::string_view> words = {};
  std::string_view error = {};
};

ParameterWords WordsOf(ParameterType type) {
  if (type == ParameterType::kSwitch) return {{"no", "yes"}, "argument must be 'yes' or 'no'"};
  if (type == ParameterType::kPipelineOrder) {
    return {{"connection", "key"}, "argument(s) must be one of the following: connection, key"};
  }
  if (type != ParameterType::kLogLevel) return {};
  return {{"debug", "verbose", "notice", "warning"},
          "argument(s) must be one of the following: debug, verbose, notice, warning"};
}

std::string TextOf(const RedisParameter& parameter, std::uint64_t value) {
  if (parameter.type == ParameterType::kEventKinds) return EventKindsText(value);
  const auto [words, error] = WordsOf(parameter.type);
  if (!words.empty()) return std::string(words.at(value));
  return parameter.is_signed ? std::to_string(static_cast<std::int64_t>(value))
                             : std::to_string(value);
}

// "100mb", as Redis takes it, also without a number: that is 0.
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

// The value, or what is wrong with `text` in Redis's words.
std::expected<std::uint64_t, std::string_view> ParseValue(const RedisParameter& parameter,
                                                          std::string_view text) {
  if (parameter.type == ParameterType::kEventKinds) return ParseEventKinds(text);
  if (const auto [words, error] = WordsOf(parameter.type); !words.empty()) {
    for (std::size_t i = 0; i < words.size(); ++i) {
      if (EqualsIgnoringCase(words[i], text)) return i;
    }
    return std::unexpected(error);
  }
  std::optional<std::uint64_t> value;
  if (parameter.type == ParameterType::kSize || parameter.type == ParameterType::kSizeOrPercent) {
    value = ParseRedisBytes(text);
    if (!value) return std::unexpected("argument must be a memory value");
  } else {
    value = ParseInteger(text);  // a negative one becomes too large
    if (!value) return std::unexpected("argument couldn't be parsed into an integer");
  }
  if (parameter.name == kIdleTimeout && *value > kConfigSecondsMax) {
    return std::unexpected("argument must be between 0 and 2147483647 inclusive");
  }
  if (!parameter.is_signed && *value > std::numeric_limits<std::int64_t>::max()) {
    return std::unexpected("argument must be between 0 and 9223372036854775807 inclusive");
  }
  return *value;
}

// Null unless RuntimeSettings has one value for it.
const RedisParameter* FindSetting(std::string_view name) {
  const RedisParameter* const parameter = FindRedisParameter(name);
  return parameter != nullptr && parameter->setting != nullptr ? parameter : nullptr;
}

std::string KeyOfClientClass(std::size_t client_class) {
  return fmt::format("{} {}", kOutputLimitsParameter, kClientClassNames[client_class]);
}

}  // namespace

std::string_view RuntimeParameterName(std::string_view name) {
  if (name == kOutputLimitsParameter) return kOutputLimitsParameter;
  const RedisParameter* const setting = FindSetting(name);
  if (setting == nullptr) return {};
  // The current name comes first in the table.
  return std::ranges::find(AllRedisParameters(), setting->setting, &RedisParameter::setting)->name;
}

std::vector<std::string> KeysOfParameter(std::string_view name) {
  if (name != kOutputLimitsParameter) return {std::string(name)};
  std::vector<std::string> keys;
  for (std::size_t i = 0; i < kClientClassNames.size(); ++i) keys.push_back(KeyOfClientClass(i));
  return keys;
}

std::expected<ParameterValues, std::string_view> ParseParameter(std::string_view name,
                                                                std::string_view text) {
  const RedisParameter& parameter = *FindRedisParameter(name);
  ParameterValues values;
  if (parameter.type == ParameterType::kSizeOrPercent && text.ends_with('%')) {
    const std::optional<std::int64_t> percent = ParseInteger(text.substr(0, text.size() - 1));
    if (!percent) return std::unexpected("argument must be a memory or percent value");
    if (*percent > 100) return std::unexpected("percentage argument must be less or equal to 100");
  } else if (parameter.type != ParameterType::kText &&
             parameter.type != ParameterType::kOutputLimits) {
    const auto value = ParseValue(parameter, text);
    if (!value) return std::unexpected(value.error());
    if (!parameter.HasEffect())
      return ParameterValues{{std::string(name), TextOf(parameter, *value)}};
    name = RuntimeParameterName(name);
  }
  if (parameter.type != ParameterType::kOutputLimits) {
    return ParameterValues{{std::string(name), std::string(text)}};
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
  const RedisParameter* const setting = FindSetting(key);
  if (setting == nullptr) return text;
  const auto value = ParseValue(*setting, text);
  if (!value) return text;
  std::string shown = TextOf(*setting, *value);
  // As in Redis, CONFIG GET omits n after A, although A does not include it.
  if (key == kEventsParameter && text.contains('n') && !shown.contains('n')) shown += 'n';
  return shown;
}

void StoreParameter(RuntimeSettings& settings, std::string_view key, const std::string& text) {
  if (const RedisParameter* const setting = FindSetting(key)) {
    if (const auto value = ParseValue(*setting, text)) settings.*setting->setting = *value;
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
  for (const RedisParameter& each : AllRedisParameters()) {
    if (each.setting == nullptr) continue;
    values.emplace(RuntimeParameterName(each.name), TextOf(each, settings.*each.setting));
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
  for (const RedisParameter& each : AllRedisParameters()) {
    shown.emplace(each.name, each.setting == nullptr ? std::string(each.usual)
                                                     : TextOf(each, settings.*each.setting));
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

}  // namespace seshat
