#include "seshat/config/component_options.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>

#include "seshat/apply/data_command.h"
#include "seshat/base/hmac.h"
#include "seshat/base/size_limits.h"
#include "seshat/config/redis_table_check.h"
#include "seshat/config/shard_settings.h"
#include "seshat/service/parameter_check.h"

namespace seshat {
namespace {

// Tells node 1 of this cluster from node 1 of any other. The cluster's id cannot serve: a new node
// exports before it knows it.
std::string InstanceIdOf(const NodeConfig& config) {
  Endpoint address = config.AdvertisedInternal();
  char machine[256] = "";
  if (address.IsLoopback() && ::gethostname(machine, sizeof machine - 1) == 0) {
    address.host = machine;
  }
  return fmt::format("{}{}{}@{}", config.cluster_name, config.cluster_name.empty() ? "" : "/",
                     config.node_id.value(), address.ToString());
}

}  // namespace

// A longer request could not be replicated.
std::size_t RequestBytesMax(const NodeConfig& config) {
  return std::min<std::size_t>(config.limits.request_bytes_max, kRowBytesMax);
}

// All but the random ones.
static ServiceOptions ConfiguredServiceOptions(const NodeConfig& config) {
  ServiceOptions options;
  options.node = config.node_id;
  options.seshat_version = SESHAT_VERSION;
  options.seshat_commit = config.commit;
  options.log_level = config.log_level;
  options.password = config.password;
  options.password_edited_at = config.password_edited_at;
  options.raw_password = config.raw_password;
  options.idempotency_key = UnpredictableBytes(32);
  options.default_user_recovery = config.default_user_recovery;
  options.protected_mode = config.protected_mode;
  options.state_comparison_interval = std::chrono::seconds(config.state_comparison_seconds);
  options.debug_is_on = config.enable_debug_command != DebugAccess::kNo;
  options.debug_is_local = config.enable_debug_command == DebugAccess::kLocal;
  options.reads_are_stale = config.read_mode == ReadMode::kStale;
  options.leases = config.read_mode != ReadMode::kQuorum;
  options.redis_mode = config.redis_mode;
  options.sentinel_name = config.sentinel_name;
  options.sentinel_down_after = 2 * std::chrono::milliseconds(config.election_timeout_max_ms);
  options.clients_max = config.limits.clients_max;
  options.request_bytes_max = RequestBytesMax(config);
  options.reply_bytes_max = config.limits.client_output_hard_bytes_max;
  options.leaderless_wait = std::chrono::milliseconds(config.limits.leader_wait_ms_max);
  options.parked_commands_max = config.limits.parked_commands_max;
  options.request_timeout = std::chrono::milliseconds(config.limits.request_ms_max);
  options.proposals_max = config.limits.proposals_max;
  options.proposal_bytes_max = config.limits.proposal_bytes_max;
  options.forward_bytes_max = config.limits.forward_bytes_max;
  options.move_bytes_per_second_max = config.shards.move_bytes_per_second_max;
  options.move_changes_bytes_max = config.shards.move_changes_bytes_max;
  std::error_code ignored;
  options.config_parameters = {
      {"dir", std::filesystem::weakly_canonical(config.data_dir, ignored).string()},
      {"port", std::to_string(config.client_addr.port)},
      {"bind", config.client_addr.host}};
  return options;
}

ServiceOptions ServiceOptionsOf(const NodeConfig& config, Rng& rng) {
  ServiceOptions options = ConfiguredServiceOptions(config);
  options.run_id = fmt::format("{:016x}{:016x}{:08x}", rng.Next(), rng.Next(), rng.Next() >> 32);
  options.first_session = rng.Next() % kClientSession;
  return options;
}

Status CheckRedisTable(const NodeConfig& config) {
  Status checked = CheckParameters(ConfiguredServiceOptions(config), config.redis_parameters);
  if (checked) return {};
  return std::unexpected(std::move(checked).error().WithContext(config.file + ": [redis]"));
}

BalanceOptions BalanceOptionsOf(const NodeConfig& config, const ClusterSettings& cluster) {
  const ShardSettings shards = ShardSettingsInUse(config.shards, cluster);
  return {.replicas = shards.replicas,
          .count_min = shards.count_min,
          .is_on = shards.balance,
          .split_bytes = shards.split_bytes,
          .split_load = shards.split_commands_per_second,
          .moves_max = shards.moves_max,
          .dead_after = std::chrono::seconds(shards.dead_node_seconds),
          .rest = std::chrono::seconds(shards.rest_seconds),
          .merge_after = std::chrono::seconds(shards.merge_seconds),
          .remove_after = std::chrono::milliseconds(2 * config.limits.request_ms_max)};
}

FitnessOptions FitnessOptionsOf(const NodeConfig& config) {
  using std::chrono::milliseconds;
  // The peers' figures must arrive before this node judges itself.
  constexpr std::uint64_t kSustainedHeartbeatsMin = 10;
  const SlowDiskSettings& disk = config.slow_disk;
  return {.node = config.node_id,
          .hands_over = disk.hand_over,
          .interval = milliseconds(config.heartbeat_ms),
          .stall_min = milliseconds(config.election_timeout_max_ms),
          .latency_min = milliseconds(disk.sync_ms_min),
          .factor = static_cast<std::int64_t>(disk.factor),
          .sustained = milliseconds(
              std::max(disk.sustained_ms, kSustainedHeartbeatsMin * config.heartbeat_ms)),
          .probation = std::chrono::seconds(disk.pause_seconds)};
}

OtlpOptions OtlpOptionsOf(const NodeConfig& config) {
  const TelemetrySettings& telemetry = config.telemetry;
  return {.destinations = telemetry.destinations,
          .metrics_interval = std::chrono::seconds(telemetry.metrics_interval_seconds),
          .trace_one_in = telemetry.trace_one_in,
          .trace_slow = std::chrono::milliseconds(telemetry.trace_slow_ms),
          .node = config.node_id,
          .cluster_name = config.cluster_name,
          .instance = InstanceIdOf(config),
          .version = SESHAT_VERSION};
}

}  // namespace seshat
