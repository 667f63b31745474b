#include "seshat/config/config_values.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <optional>
#include <sstream>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/base/setting_text.h"
#include "seshat/base/try.h"
#include "seshat/net/url.h"
#include "seshat/objects/open_store.h"

namespace seshat {
namespace {

// Stores a parsed value, or passes the error on.
template <typename Value, typename Target>
Status Store(Result<Value> value, Target& target) {
  if (!value) return std::unexpected(value.error());
  target = static_cast<Target>(std::move(*value));
  return {};
}

Status StoreText(std::string_view text, std::string_view allowed, std::string& target) {
  if (text.empty()) return InvalidValue(std::string(allowed));
  target = text;
  return {};
}

Status StorePath(std::string_view text, std::string_view allowed, std::string& target) {
  if (HasUrlScheme(text))
    return InvalidValue(fmt::format("{} on this machine, not a URL", allowed));
  return StoreText(text, allowed, target);
}

Status StoreUrl(std::string_view text, std::string& target) {
  text = TrimBlanks(text);
  if (!IsHttpUrl(text)) return InvalidValue("http://HOST:PORT, https://HOST:PORT");
  target = text;
  return {};
}

// Other spellings of choices: Redis's log levels, and OpenTelemetry's name of the protocol.
constexpr std::pair<std::string_view, std::string_view> kChoiceSynonyms[] = {
    {"verbose", "debug"}, {"notice", "info"}, {"warning", "warn"}, {"http/protobuf", "http"}};

template <typename Enum>
using Choice = std::pair<std::string_view, Enum>;

template <typename Enum, std::size_t N>
Status StoreChoice(std::string_view text, const Choice<Enum> (&choices)[N], Enum& target) {
  text = TrimBlanks(text);
  if (const std::optional<bool> is_on = ParseYesNo(text)) text = *is_on ? "yes" : "no";
  for (const auto& [synonym, name] : kChoiceSynonyms) {
    if (EqualsIgnoringCase(synonym, text)) text = name;
  }
  std::string allowed;
  for (const auto& [name, value] : choices) {
    if (EqualsIgnoringCase(name, text)) {
      target = value;
      return {};
    }
    allowed += (allowed.empty() ? "" : ", ") + std::string(name);
  }
  return InvalidValue(allowed);
}

constexpr Choice<ReadMode> kReadModes[] = {
    {"lease", ReadMode::kLease}, {"quorum", ReadMode::kQuorum}, {"stale", ReadMode::kStale}};
constexpr Choice<RedisMode> kRedisModes[] = {{"hybrid", RedisMode::kHybrid},
                                             {"standalone", RedisMode::kStandalone},
                                             {"sentinel", RedisMode::kSentinel},
                                             {"cluster", RedisMode::kCluster}};
constexpr Choice<DebugAccess> kDebugAccesses[] = {
    {"no", DebugAccess::kNo}, {"yes", DebugAccess::kYes}, {"local", DebugAccess::kLocal}};
constexpr Choice<LogLevel> kLogLevels[] = {{"debug", LogLevel::kDebug},
                                           {"info", LogLevel::kInfo},
                                           {"warn", LogLevel::kWarn},
                                           {"error", LogLevel::kError}};
constexpr Choice<LogFormatSetting> kLogFormats[] = {{"auto", LogFormatSetting::kAuto},
                                                    {"json", LogFormatSetting::kJson},
                                                    {"text", LogFormatSetting::kText}};
constexpr Choice<OtlpProtocol> kOtlpProtocols[] = {{"grpc", OtlpProtocol::kGrpc},
                                                   {"http", OtlpProtocol::kHttp}};

constexpr Choice<TlsClientAuth> kTlsClientAuths[] = {{"yes", TlsClientAuth::kYes},
                                                     {"no", TlsClientAuth::kNo},
                                                     {"optional", TlsClientAuth::kOptional}};
constexpr Choice<TlsMode> kTlsModes[] = {
    {"allow", TlsMode::kAllow}, {"prefer", TlsMode::kPrefer}, {"require", TlsMode::kRequire}};

Result<std::uint64_t> ParseFileMode(std::string_view text) {
  text = TrimBlanks(text);
  std::uint64_t mode = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), mode, 8);
  if (error != std::errc() || end != text.data() + text.size() || mode > 0777) {
    return InvalidValue("permissions in octal, such as 770");
  }
  return mode;
}

// The characters and the length of a Kubernetes label value.
Status StoreLabel(std::string_view text, std::string& target) {
  const auto is_allowed = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.';
  };
  if (text.size() > 63 || !std::ranges::all_of(text, is_allowed)) {
    return InvalidValue("at most 63 letters, digits, '-', '_' and '.'");
  }
  target = text;
  return {};
}

// Redis takes a list, in which "-" marks an address as optional. A node listens on one.
Result<std::string> ParseBindHost(std::string_view text) {
  std::vector<std::string> hosts;
  std::istringstream words{std::string(text)};
  for (std::string word; words >> word;) {
    if (!word.starts_with('-')) hosts.push_back(word);
  }
  const Result<std::string> host = hosts.size() == 1 ? ParseRedisHost(hosts[0]) : InvalidValue("");
  if (!host) return InvalidValue("one address without a port; 0.0.0.0 or :: for all addresses");
  return *host;
}

constexpr std::uint64_t kKiB = 1 << 10;
constexpr std::uint64_t kMiB = 1 << 20;

// For a size that stops the service or loses data if "512" was meant as megabytes.
Result<std::uint64_t> ParseClearBytes(std::string_view text, std::uint64_t min) {
  if (ParseNumber(text, 1, 9'999)) {
    return InvalidValue(fmt::format("a size with a unit, such as {}mb", TrimBlanks(text)));
  }
  return ParseBytes(text, min);
}

Result<std::uint64_t> ParseSplitBytes(std::string_view text) {
  if (ParseBytes(text, 0, 0)) return 0;
  return ParseBytes(text, kMiB);
}

// For a duration that loses data if "7" was meant as days, or "6m" as months.
Result<std::uint64_t> ParseClearSeconds(std::string_view text, std::uint64_t min,
                                        std::uint64_t max) {
  text = TrimBlanks(text);
  if (ParseNumber(text, 0, 86'399) || text.ends_with('m') || text.ends_with('M')) {
    return InvalidValue("a duration with the unit s, min, h or d, such as 7d");
  }
  return ParseDuration(text, kSettingInSeconds, min, max);
}

}  // namespace

std::unexpected<Error> InvalidValue(std::string message) {
  return MakeError(ErrorCode::kInvalidArgument, std::move(message));
}

Result<std::uint64_t> ParseNumber(std::string_view text, std::uint64_t min, std::uint64_t max) {
  text = TrimBlanks(text);
  std::uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size() || value < min || value > max) {
    return InvalidValue(fmt::format("a whole number from {} to {}", min, max));
  }
  return value;
}

Result<std::uint64_t> ParseBytes(std::string_view text, std::uint64_t min, std::uint64_t max) {
  const std::optional<std::uint64_t> bytes = ParseByteSize(text);
  if (!bytes || *bytes < min || *bytes > max) {
    return InvalidValue(
        fmt::format("a size from {} to {} bytes; units such as mb and GiB are accepted", min, max));
  }
  return *bytes;
}

Result<std::uint64_t> ParseDuration(std::string_view text, const SettingUnit& unit,
                                    std::uint64_t min, std::uint64_t max) {
  const std::optional<std::uint64_t> count = ParseDurationIn(unit.length, text);
  if (!count || *count < min || *count > max) {
    return InvalidValue(
        fmt::format("a whole number of {} from {} to {}, also written with ms, s, m, h or d",
                    unit.name, min, max));
  }
  return *count;
}

Result<bool> ParseSwitch(std::string_view text) {
  if (const std::optional<bool> is_on = ParseYesNo(text)) return *is_on;
  return InvalidValue("yes, no, on, off, true, false");
}

Result<LogLevel> ParseLevel(std::string_view text) {
  LogLevel level = LogLevel::kInfo;
  SESHAT_TRY(StoreChoice(text, kLogLevels, level));
  return level;
}

Result<std::string> ParseRedisHost(std::string_view text) {
  if (text == "*") return "0.0.0.0";
  if (text == "::*") return "::";
  const bool needs_brackets = std::ranges::count(text, ':') > 1 && !text.starts_with('[');
  SESHAT_TRY_ASSIGN(
      const Endpoint address,
      ParseEndpoint(needs_brackets ? fmt::format("[{}]:0", text) : fmt::format("{}:0", text)));
  return address.host;
}

bool IsHttpUrl(std::string_view text) {
  const std::optional<Url> url = ParseUrl(text);
  return url && url->IsHttp() && !url->HasLogin() && text.starts_with(url->scheme);
}

Result<Endpoint> ParseEndpoint(std::string_view text) {
  constexpr std::string_view kAllowed =
      "HOST:PORT with a port from 0 to 65535; an IPv6 address in brackets";
  text = TrimBlanks(text);
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos || colon == 0) return InvalidValue(std::string(kAllowed));
  std::string_view host = text.substr(0, colon);
  const bool in_brackets = host.size() > 2 && host.front() == '[' && host.back() == ']';
  if (in_brackets) host = host.substr(1, host.size() - 2);
  const Result<std::uint64_t> port = ParseNumber(text.substr(colon + 1), 0, 65535);
  const bool is_host_clean = host.find_first_of(" ,=[]\t\n/") == std::string_view::npos;
  if (!port || !is_host_clean || (!in_brackets && host.find(':') != std::string_view::npos)) {
    return InvalidValue(std::string(kAllowed));
  }
  return Endpoint{std::string(host), static_cast<std::uint16_t>(*port)};
}

Result<NodeId> ParseNodeId(std::string_view text) {
  SESHAT_TRY_ASSIGN(const std::uint64_t id, ParseNumber(text, 1, UINT64_MAX));
  return NodeId(id);
}

Result<std::vector<FoundingMember>> ParseFoundingMembers(std::string_view text,
                                                         std::size_t count_max) {
  const std::string allowed = fmt::format(
      "ID=HOST:PORT[,ID=HOST:PORT...], 1 to {} members with ids from 1 up and internal addresses, "
      "each id and each address once",
      count_max);
  std::vector<FoundingMember> members;
  while (true) {
    const std::size_t comma = text.find(',');
    const std::string_view item = text.substr(0, comma);
    const std::size_t equals = item.find('=');
    if (equals == std::string_view::npos) return InvalidValue(allowed);
    const Result<NodeId> id = ParseNodeId(item.substr(0, equals));
    const Result<Endpoint> address = ParseEndpoint(item.substr(equals + 1));
    if (!id || !address || address->port == 0) return InvalidValue(allowed);
    for (const FoundingMember& other : members) {
      if (other.node == *id || other.internal_address == *address) {
        return InvalidValue(allowed);
      }
    }
    members.push_back({*id, *address});
    if (comma == std::string_view::npos) break;
    text.remove_prefix(comma + 1);
  }
  if (members.size() > count_max) return InvalidValue(allowed);
  std::sort(members.begin(), members.end(),
            [](const auto& a, const auto& b) { return a.node < b.node; });
  return members;
}

// The macros keep a field's four names on one line each; a field is found by any of them.
#define SESHAT_SETTER(...) [](NodeConfig& c, std::string_view t) -> Status { __VA_ARGS__; }
#define SESHAT_NUMBER(target, min, max) \
  SESHAT_SETTER(return Store(ParseNumber(t, min, max), target))
#define SESHAT_MILLISECONDS(target, min, max) \
  SESHAT_SETTER(return Store(ParseDuration(t, kSettingInMs, min, max), target))
#define SESHAT_SECONDS(target, min, max) \
  SESHAT_SETTER(return Store(ParseDuration(t, kSettingInSeconds, min, max), target))
#define SESHAT_BYTES(target, min) SESHAT_SETTER(return Store(ParseBytes(t, min), target))
#define SESHAT_CLEAR_SECONDS(target, min, max) \
  SESHAT_SETTER(return Store(ParseClearSeconds(t, min, max), target))
#define SESHAT_CLEAR_BYTES(target, min) SESHAT_SETTER(return Store(ParseClearBytes(t, min), target))

std::span<const FieldReader> FieldReaders() {
  static constexpr std::uint64_t kDayMs = 24 * 3600 * 1000;
  static constexpr auto kFields = std::to_array<FieldReader>({
#include "config_fields.inc"
  });
  return kFields;
}

#undef SESHAT_CLEAR_BYTES
#undef SESHAT_CLEAR_SECONDS
#undef SESHAT_BYTES
#undef SESHAT_SECONDS
#undef SESHAT_MILLISECONDS
#undef SESHAT_NUMBER
#undef SESHAT_SETTER

std::span<const ConfigField> ConfigFields() {
  static const std::vector<ConfigField> fields = [] {
    std::vector<ConfigField> all;
    for (const FieldReader& reader : FieldReaders()) all.push_back(reader.field);
    return all;
  }();
  return fields;
}

}  // namespace seshat
