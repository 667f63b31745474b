#include "seshat/config/redis_parameters.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <limits>

#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/try.h"
#include "seshat/config/config_values.h"

namespace seshat {
namespace {

enum class RedisValueKind { kText, kCount, kSize, kMemoryLimit, kDuration, kSwitch, kLevel };

struct RedisParameterKind {
  std::string_view name;
  RedisValueKind kind = RedisValueKind::kText;
  SettingUnit unit = {};
};

constexpr SettingUnit kInMicroseconds{std::chrono::microseconds(1), "microseconds"};
constexpr SettingUnit kInMinutes{std::chrono::minutes(1), "minutes"};

constexpr RedisParameterKind kEffectiveParameters[] = {
    {"acllog-max-len", RedisValueKind::kCount},
    {"busy-reply-threshold", RedisValueKind::kDuration, kSettingInMs},
    {"client-output-buffer-limit", RedisValueKind::kText},
    {"cluster-redirect", RedisValueKind::kSwitch},
    {"hash-max-listpack-entries", RedisValueKind::kCount},
    {"hash-max-listpack-value", RedisValueKind::kSize},
    {"hash-max-ziplist-entries", RedisValueKind::kCount},
    {"hash-max-ziplist-value", RedisValueKind::kSize},
    {"latency-monitor-threshold", RedisValueKind::kDuration, kSettingInMs},
    {"loglevel", RedisValueKind::kLevel},
    {"lua-time-limit", RedisValueKind::kDuration, kSettingInMs},
    {"maxmemory", RedisValueKind::kMemoryLimit},
    {"notify-keyspace-events", RedisValueKind::kText},
    {"pipeline-order", RedisValueKind::kText},
    {"set-max-intset-entries", RedisValueKind::kCount},
    {"set-max-listpack-entries", RedisValueKind::kCount},
    {"set-max-listpack-value", RedisValueKind::kSize},
    {"slowlog-log-slower-than", RedisValueKind::kDuration, kInMicroseconds},
    {"slowlog-max-len", RedisValueKind::kCount},
    {"timeout", RedisValueKind::kDuration, kSettingInSeconds},
    {"tracking-table-max-keys", RedisValueKind::kCount},
    {"traffic-samples-per-second", RedisValueKind::kCount},
    {"zset-max-listpack-entries", RedisValueKind::kCount},
    {"zset-max-listpack-value", RedisValueKind::kSize},
    {"zset-max-ziplist-entries", RedisValueKind::kCount},
    {"zset-max-ziplist-value", RedisValueKind::kSize}};

// These are accepted without effect, or only with their current value.
constexpr RedisParameterKind kInertParameters[] = {
    {"active-defrag-ignore-bytes", RedisValueKind::kSize},
    {"activedefrag", RedisValueKind::kSwitch},
    {"activerehashing", RedisValueKind::kSwitch},
    {"aof-use-rdb-preamble", RedisValueKind::kSwitch},
    {"appendonly", RedisValueKind::kSwitch},
    {"auto-aof-rewrite-min-size", RedisValueKind::kSize},
    {"client-query-buffer-limit", RedisValueKind::kSize},
    {"cluster-enabled", RedisValueKind::kSwitch},
    {"daemonize", RedisValueKind::kSwitch},
    {"dynamic-hz", RedisValueKind::kSwitch},
    {"hide-user-data-from-log", RedisValueKind::kSwitch},
    {"hll-sparse-max-bytes", RedisValueKind::kSize},
    {"lazyfree-lazy-eviction", RedisValueKind::kSwitch},
    {"lazyfree-lazy-expire", RedisValueKind::kSwitch},
    {"lazyfree-lazy-server-del", RedisValueKind::kSwitch},
    {"lazyfree-lazy-user-del", RedisValueKind::kSwitch},
    {"lazyfree-lazy-user-flush", RedisValueKind::kSwitch},
    {"lfu-decay-time", RedisValueKind::kDuration, kInMinutes},
    {"maxmemory-clients", RedisValueKind::kSize},
    {"no-appendfsync-on-rewrite", RedisValueKind::kSwitch},
    {"protected-mode", RedisValueKind::kSwitch},
    {"proto-max-bulk-len", RedisValueKind::kSize},
    {"rdbcompression", RedisValueKind::kSwitch},
    {"repl-backlog-size", RedisValueKind::kSize},
    {"repl-backlog-ttl", RedisValueKind::kDuration, kSettingInSeconds},
    {"repl-timeout", RedisValueKind::kDuration, kSettingInSeconds},
    {"replica-read-only", RedisValueKind::kSwitch},
    {"slave-read-only", RedisValueKind::kSwitch},
    {"stop-writes-on-bgsave-error", RedisValueKind::kSwitch},
    {"stream-node-max-bytes", RedisValueKind::kSize},
    {"tcp-keepalive", RedisValueKind::kDuration, kSettingInSeconds},
};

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

Result<std::string> InRedisSyntax(const RedisParameterKind& parameter, const std::string& text) {
  const auto decimal = [](const Result<std::uint64_t>& number) -> Result<std::string> {
    if (!number) return std::unexpected(number.error());
    return std::to_string(*number);
  };
  switch (parameter.kind) {
    case RedisValueKind::kText:
      return text;
    case RedisValueKind::kCount:
      return decimal(ParseNumber(text, 0, kNumberMax));
    case RedisValueKind::kSize:
      if (text.empty() || (parameter.name == "maxmemory-clients" && text.ends_with('%'))) {
        return text;
      }
      return decimal(ParseBytes(text, 0, kNumberMax));
    case RedisValueKind::kMemoryLimit:
      return text.empty() ? text : decimal(ParseMemoryLimit(text));
    case RedisValueKind::kDuration:
      // A negative time turns the slow log off.
      if (parameter.name == "slowlog-log-slower-than" && ParseInteger(text)) return text;
      return decimal(ParseDuration(text, parameter.unit, 0, kNumberMax));
    case RedisValueKind::kSwitch: {
      SESHAT_TRY_ASSIGN(const bool is_on, ParseSwitch(text));
      return is_on ? "yes" : "no";
    }
    case RedisValueKind::kLevel:
      return RedisLevelName(text);
  }
  return text;
}

}  // namespace

bool IsEffectiveRedisParameter(std::string_view name) {
  return std::ranges::count(kEffectiveParameters, name, &RedisParameterKind::name) > 0;
}

Result<std::string> ToConfigSetValue(std::string_view name, const std::string& text) {
  for (const RedisParameterKind& parameter : kEffectiveParameters) {
    if (EqualsIgnoringCase(parameter.name, name)) return InRedisSyntax(parameter, text);
  }
  for (const RedisParameterKind& parameter : kInertParameters) {
    if (EqualsIgnoringCase(parameter.name, name)) return InRedisSyntax(parameter, text);
  }
  return text;
}

}  // namespace seshat
