#include "seshat/clients/parameter_table.h"

#include <algorithm>

#include "seshat/base/ascii_case.h"

namespace seshat {
namespace {
// It keeps these short names from the other files of a unity batch.
namespace parameter_rows {

using enum ParameterType;
using namespace std::chrono_literals;

constexpr RedisParameter Inert(std::string_view name, ParameterType type, std::string_view usual,
                               std::chrono::microseconds unit = {}) {
  return {.name = name, .type = type, .usual = usual, .unit = unit};
}

// Without a value here, it gets one from the node's options.
constexpr RedisParameter Fixed(std::string_view name, ParameterType type,
                               std::string_view value = {}) {
  return {.name = name, .type = type, .usual = value, .is_fixed = true};
}

constexpr RedisParameter Timed(std::string_view name,
                               RuntimeSettings::Value RuntimeSettings::* setting,
                               std::chrono::microseconds unit) {
  return {.name = name, .type = kDuration, .setting = setting, .unit = unit};
}

constexpr RedisParameter Signed(RedisParameter parameter) {
  parameter.is_signed = true;
  return parameter;
}

constexpr RedisParameter kAll[] = {
    {"acllog-max-len", kCount, &RuntimeSettings::access_log_entries},
    Timed("busy-reply-threshold", &RuntimeSettings::busy_after_ms, 1ms),
    {"client-output-buffer-limit", kOutputLimits},
    {"cluster-redirect", kSwitch, &RuntimeSettings::redirects},
    {"hash-max-listpack-entries", kCount, &RuntimeSettings::hash_entries},
    {"hash-max-listpack-value", kSize, &RuntimeSettings::hash_value_bytes},
    {"hash-max-ziplist-entries", kCount, &RuntimeSettings::hash_entries},
    {"hash-max-ziplist-value", kSize, &RuntimeSettings::hash_value_bytes},
    Timed("latency-monitor-threshold", &RuntimeSettings::latency_above_ms, 1ms),
    {"list-compress-depth", kCount, &RuntimeSettings::list_blocks_not_compressed},
    Signed({"list-max-listpack-size", kCount, &RuntimeSettings::list_block_size}),
    Signed({"list-max-ziplist-size", kCount, &RuntimeSettings::list_block_size}),
    {"loglevel", kLogLevel, &RuntimeSettings::log_level},
    Timed("lua-time-limit", &RuntimeSettings::busy_after_ms, 1ms),
    {"maxmemory", kSize, &RuntimeSettings::memory_bytes_max},
    {"notify-keyspace-events", kEventKinds, &RuntimeSettings::keyspace_events},
    {"pipeline-order", kPipelineOrder, &RuntimeSettings::orders_by_key},
    {"set-max-intset-entries", kCount, &RuntimeSettings::set_entries},
    {"set-max-listpack-entries", kCount, &RuntimeSettings::set_listpack_entries},
    {"set-max-listpack-value", kSize, &RuntimeSettings::set_listpack_value_bytes},
    Signed(Timed("slowlog-log-slower-than", &RuntimeSettings::slow_above_us, 1us)),
    {"slowlog-max-len", kCount, &RuntimeSettings::slow_log_entries},
    Timed("timeout", &RuntimeSettings::idle_timeout_seconds, 1s),
    {"tracking-table-max-keys", kCount, &RuntimeSettings::tracked_keys_max},
    {"traffic-samples-per-second", kCount, &RuntimeSettings::samples_per_second},
    {"zset-max-listpack-entries", kCount, &RuntimeSettings::sorted_set_entries},
    {"zset-max-listpack-value", kSize, &RuntimeSettings::sorted_set_value_bytes},
    {"zset-max-ziplist-entries", kCount, &RuntimeSettings::sorted_set_entries},
    {"zset-max-ziplist-value", kSize, &RuntimeSettings::sorted_set_value_bytes},

    // These are for what is done otherwise here, or not at all.
    Inert("active-defrag-cycle-max", kCount, "25"),
    Inert("active-defrag-cycle-min", kCount, "1"),
    Inert("active-defrag-ignore-bytes", kSize, "104857600"),
    Inert("active-defrag-max-scan-fields", kCount, "1000"),
    Inert("active-defrag-threshold-lower", kCount, "10"),
    Inert("active-defrag-threshold-upper", kCount, "100"),
    Inert("active-expire-effort", kCount, "1"),
    Inert("activedefrag", kSwitch, "no"),
    Inert("activerehashing", kSwitch, "yes"),
    Inert("aof-use-rdb-preamble", kSwitch, "yes"),
    Inert("auto-aof-rewrite-min-size", kSize, "67108864"),
    Inert("auto-aof-rewrite-percentage", kCount, "100"),
    Inert("client-query-buffer-limit", kSize, "1073741824"),
    Inert("dynamic-hz", kSwitch, "yes"),
    Inert("hll-sparse-max-bytes", kSize, "3000"),
    Inert("hz", kCount, "10"),
    Inert("lazyfree-lazy-eviction", kSwitch, "no"),
    Inert("lazyfree-lazy-expire", kSwitch, "no"),
    Inert("lazyfree-lazy-server-del", kSwitch, "no"),
    Inert("lazyfree-lazy-user-del", kSwitch, "no"),
    Inert("lazyfree-lazy-user-flush", kSwitch, "no"),
    Inert("lfu-decay-time", kDuration, "1", 1min),
    Inert("lfu-log-factor", kCount, "10"),
    Inert("max-new-connections-per-cycle", kCount, "10"),
    Inert("max-new-tls-connections-per-cycle", kCount, "1"),
    Inert("maxmemory-clients", kSizeOrPercent, "0"),
    Inert("maxmemory-eviction-tenacity", kCount, "10"),
    Inert("maxmemory-samples", kCount, "5"),
    Inert("no-appendfsync-on-rewrite", kSwitch, "no"),
    Inert("rdbcompression", kSwitch, "yes"),
    Inert("repl-backlog-size", kSize, "1048576"),
    Inert("repl-backlog-ttl", kDuration, "3600", 1s),
    Inert("repl-timeout", kDuration, "60", 1s),
    Inert("sanitize-dump-payload", kSwitch, "yes"),
    Inert("save", kText, ""),
    Inert("stop-writes-on-bgsave-error", kSwitch, "yes"),
    Inert("stream-node-max-bytes", kSize, "4096"),
    Inert("tcp-keepalive", kDuration, "300", 1s),

    // What is true here: nothing is evicted, and every write is on the disks of a majority.
    Fixed("acl-pubsub-default", kText, "resetchannels"),
    Fixed("aclfile", kText),
    Fixed("aof-rewrite-cpulist", kText),
    Fixed("appendfsync", kText, "always"),
    Fixed("appendonly", kSwitch, "yes"),
    Fixed("bgsave-cpulist", kText),
    Fixed("bio-cpulist", kText),
    Fixed("cluster-announce-human-nodename", kText),
    Fixed("cluster-enabled", kSwitch),
    Fixed("daemonize", kSwitch, "no"),
    Fixed("hide-user-data-from-log", kSwitch, "no"),
    Fixed("locale-collate", kText),
    Fixed("maxmemory-policy", kText, "noeviction"),
    Fixed("protected-mode", kSwitch),
    Fixed("proto-max-bulk-len", kSize),
    Fixed("replica-read-only", kSwitch, "no"),
    Fixed("replicaof", kText),
    Fixed("server-cpulist", kText),
    Fixed("slave-read-only", kSwitch, "no"),
    Fixed("slaveof", kText),
    Fixed("stream-node-max-entries", kCount, "100"),  // the blocks in which streams are trimmed
};

}  // namespace parameter_rows
}  // namespace

std::span<const RedisParameter> AllRedisParameters() {
  return parameter_rows::kAll;
}

const RedisParameter* FindRedisParameter(std::string_view name) {
  const auto* const found = std::ranges::find_if(
      parameter_rows::kAll,
      [&](const RedisParameter& each) { return EqualsIgnoringCase(each.name, name); });
  return found == std::end(parameter_rows::kAll) ? nullptr : found;
}

}  // namespace seshat
