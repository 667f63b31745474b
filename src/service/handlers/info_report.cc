// INFO: Redis's sections and fields, as far as they mean something here, and our own `# Raft`.
// Source: Redis 7.0.15, genRedisInfoString.
#include "handlers/node_reports.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <iterator>
#include <string>
#include <string_view>
#include <utility>

#include "clients/process_usage.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/host_port.h"

namespace seshat {
namespace {

// Threads: owned by its user, for one command.
class InfoReport {
 public:
  explicit InfoReport(Subsystems& node) : node_(node), usage_(ReadProcessUsage()) {}

  void Server();
  void Clients();
  void Memory();
  void Persistence();
  void Stats();
  void Replication();
  void Cpu();
  void CommandStats();
  void LatencyStats();
  void ErrorStats();
  void Cluster();
  void Keyspace();
  void Raft();

  std::string Take() { return std::move(text_); }

 private:
  void Heading(std::string_view title) {
    fmt::format_to(std::back_inserter(text_), "{}# {}\r\n", text_.empty() ? "" : "\r\n", title);
  }
  template <typename T>
  void Field(std::string_view name, const T& value) {
    fmt::format_to(std::back_inserter(text_), "{}:{}\r\n", name, value);
  }
  void RaftGroup(GroupId group, const ShardGroup& replica);

  Subsystems& node_;
  const ProcessUsage usage_;
  std::string text_;
};

std::string HumanBytes(std::uint64_t bytes) {
  const auto value = static_cast<double>(bytes);
  if (bytes < 1024) return fmt::format("{}B", bytes);
  if (bytes < 1024 * 1024) return fmt::format("{:.2f}K", value / 1024);
  if (bytes < 1024 * 1024 * 1024) return fmt::format("{:.2f}M", value / (1024 * 1024));
  return fmt::format("{:.2f}G", value / (1024 * 1024 * 1024));
}

void InfoReport::Server() {
  const auto uptime =
      std::chrono::duration_cast<std::chrono::seconds>(node_.env.Now() - node_.env.started_at)
          .count();
  const ClusterMember* self = node_.env.Cluster()->FindMember(node_.env.options.node);
  Heading("Server");
  Field("redis_version", "7.0.15");
  Field("redis_git_sha1", "00000000");
  Field("redis_git_dirty", 0);
  Field("redis_mode", "cluster");
  Field("seshat_version", node_.env.options.seshat_version);
  Field("os", usage_.os);
  Field("arch_bits", 64);
  Field("process_id", usage_.process_id);
  Field("run_id", node_.env.options.run_id);
  Field("tcp_port", self == nullptr ? 0 : SplitHostPort(self->client_address).port);
  Field("server_time_usec", node_.env.ports.clock->WallNow().value * 1000);
  Field("uptime_in_seconds", uptime);
  Field("uptime_in_days", uptime / 86400);
  Field("io_threads_active", 0);
}

void InfoReport::Clients() {
  Heading("Clients");
  Field("connected_clients", node_.clients.registry.size());
  Field("maxclients", node_.env.options.clients_max);
  const auto blocked = std::ranges::count_if(node_.clients.registry.All(), [](const auto& client) {
    return client->is_waiting.load(std::memory_order_relaxed);
  });
  Field("blocked_clients", blocked);
  Field("throttled_clients", node_.env.ports.memory->GetStatistics().waiting_clients);
  Field("tracking_clients", node_.clients.tracking.GetCounts().clients);
}

void InfoReport::Memory() {
  Heading("Memory");
  Field("used_memory", usage_.allocated_bytes);
  Field("used_memory_human", HumanBytes(usage_.allocated_bytes));
  Field("used_memory_rss", usage_.resident_bytes);
  Field("used_memory_rss_human", HumanBytes(usage_.resident_bytes));
  Field("used_memory_peak", usage_.resident_bytes_max);
  Field("used_memory_peak_human", HumanBytes(usage_.resident_bytes_max));
  Field("total_system_memory", usage_.memory_total_bytes);
  Field("total_system_memory_human", HumanBytes(usage_.memory_total_bytes));
  const std::uint64_t limit = node_.env.settings.memory_bytes_max.load(std::memory_order_relaxed);
  Field("maxmemory", limit);
  Field("maxmemory_human", HumanBytes(limit));
  Field("maxmemory_policy", "noeviction");
  const MemoryAccount::Statistics account = node_.env.ports.memory->GetStatistics();
  Field("mem_clients_normal", account.usage.total());
  Field("mem_clients_limit", account.bound_bytes);
  // More than 1: the allocator holds memory that the program has given back.
  const auto allocated = static_cast<double>(std::max<std::uint64_t>(usage_.allocated_bytes, 1));
  Field("mem_fragmentation_ratio",
        fmt::format("{:.2f}", static_cast<double>(usage_.resident_bytes) / allocated));
  Field("mem_fragmentation_bytes", static_cast<std::int64_t>(usage_.resident_bytes) -
                                       static_cast<std::int64_t>(usage_.allocated_bytes));
  Field("number_of_cached_scripts", node_.scripts->script_count());
  // What is removed is gone at once; its room on the disk comes back by compaction.
  Field("lazyfree_pending_objects", 0);
  Field("lazyfreed_objects", 0);
  Field("mem_allocator", usage_.allocator);
}

void InfoReport::Persistence() {
  std::uint64_t log_bytes = 0;
  for (const auto& [group, replica] : node_.routing->router.Replicas()) {
    log_bytes += replica.group->GetStatus().log_size_bytes;
  }
  Heading("Persistence");
  Field("loading", 0);
  const SnapshotPicture picture = TakeSnapshotPicture(node_);
  Field("rdb_changes_since_last_save", picture.entries_since_last);
  Field("rdb_bgsave_in_progress", picture.is_taking ? 1 : 0);
  Field("rdb_last_save_time", picture.last_kept_at_s);
  Field("rdb_last_bgsave_status", picture.has_last_failed ? "err" : "ok");
  Field("rdb_last_bgsave_time_sec", picture.last_took_s);
  Field("rdb_current_bgsave_time_sec", picture.taking_for_s);
  Field("rdb_saves", picture.taken);
  // What Redis's append-only file is for, the Raft log does here.
  Field("aof_enabled", 1);
  Field("aof_rewrite_in_progress", 0);
  Field("aof_last_write_status", "ok");
  Field("aof_current_size", log_bytes);
}

void InfoReport::Stats() {
  std::uint64_t expired = 0;
  std::uint64_t hits = 0;
  std::uint64_t misses = 0;
  for (const auto& [group, replica] : node_.routing->router.Replicas()) {
    expired += replica.info->keys_expired.load(std::memory_order_relaxed);
    hits += replica.info->lookups.hits.load(std::memory_order_relaxed);
    misses += replica.info->lookups.misses.load(std::memory_order_relaxed);
  }
  const RequestMetrics& requests = node_.clients.metrics;
  const RequestRates rates = requests.RatesAt(node_.env.Now());
  Heading("Stats");
  Field("total_connections_received", node_.clients.registry.accepted());
  Field("total_commands_processed", requests.total());
  Field("instantaneous_ops_per_sec", std::lround(rates.requests));
  Field("total_net_input_bytes", requests.bytes_in());
  Field("total_net_output_bytes", requests.bytes_out());
  Field("instantaneous_input_kbps", fmt::format("{:.2f}", rates.bytes_in / 1024));
  Field("instantaneous_output_kbps", fmt::format("{:.2f}", rates.bytes_out / 1024));
  Field("rejected_connections", node_.clients.registry.refused());
  Field("expired_keys", expired);
  Field("evicted_keys", 0);
  Field("evicted_clients", node_.env.ports.memory->GetStatistics().evicted_clients);
  Field("keyspace_hits", hits);
  Field("keyspace_misses", misses);
  Field("pubsub_channels", node_.clients.subscriptions.size(ChannelKind::kChannel));
  Field("pubsub_patterns", node_.clients.subscriptions.size(ChannelKind::kPattern));
  Field("pubsubshard_channels", node_.clients.subscriptions.size(ChannelKind::kShardChannel));
  Field("total_error_replies", requests.errors());
  const KeyTracking::Counts tracking = node_.clients.tracking.GetCounts();
  Field("tracking_total_keys", tracking.keys);
  Field("tracking_total_items", tracking.items);
  Field("tracking_total_prefixes", tracking.prefixes);
}

void InfoReport::Replication() {
  Heading("Replication");
  Field("role", "master");
  const ReplicationPicture picture = TakeReplicationPicture(node_);
  Field("connected_slaves", picture.replicas.size());
  for (std::size_t i = 0; i < picture.replicas.size(); ++i) {
    const ReplicaPicture& replica = picture.replicas[i];
    Field(fmt::format("slave{}", i),
          fmt::format("ip={},port={},state={},offset={},lag={}", replica.host, replica.port,
                      replica.state, replica.offset, replica.lag_seconds));
  }
  Field("master_repl_offset", picture.offset);
}

void InfoReport::Cpu() {
  Heading("CPU");
  Field("used_cpu_sys", fmt::format("{:.6f}", usage_.system_seconds));
  Field("used_cpu_user", fmt::format("{:.6f}", usage_.user_seconds));
  Field("used_cpu_sys_children", fmt::format("{:.6f}", usage_.children_system_seconds));
  Field("used_cpu_user_children", fmt::format("{:.6f}", usage_.children_user_seconds));
}

void InfoReport::CommandStats() {
  Heading("Commandstats");
  for (const auto& command : node_.clients.metrics.ByCommand()) {
    const auto usec = std::chrono::duration_cast<std::chrono::microseconds>(command.total).count();
    Field(fmt::format("cmdstat_{}", command.name),
          fmt::format("calls={},usec={},usec_per_call={:.2f},rejected_calls=0,failed_calls={}",
                      command.calls, usec,
                      static_cast<double>(usec) / static_cast<double>(command.calls),
                      command.failed_calls));
  }
}

void InfoReport::LatencyStats() {
  Heading("Latencystats");
  for (const auto& command : node_.clients.metrics.ByCommand()) {
    Field(fmt::format("latency_percentiles_usec_{}", command.name),
          fmt::format("p50={},p99={},p99.9={}", command.Percentile(0.5).count(),
                      command.Percentile(0.99).count(), command.Percentile(0.999).count()));
  }
}

void InfoReport::ErrorStats() {
  Heading("Errorstats");
  for (const auto& [prefix, count] : node_.clients.metrics.ByError()) {
    Field(fmt::format("errorstat_{}", prefix), fmt::format("count={}", count));
  }
}

void InfoReport::Cluster() {
  Heading("Cluster");
  Field("cluster_enabled", 1);
}

void InfoReport::Keyspace() {
  Heading("Keyspace");
  for (const auto& [database, keys] : node_.routing->leaders.CountKeys()) {
    Field(fmt::format("db{}", database),
          fmt::format("keys={},expires={},avg_ttl=0", keys.all, keys.with_expiry));
  }
}

void InfoReport::RaftGroup(GroupId group, const ShardGroup& replica) {
  const GroupStatus status = replica.GetStatus();
  const std::string prefix = fmt::format("group_{}_", group.value());
  Field(prefix + "role", ToString(status.core.role));
  Field(prefix + "term", status.core.term.value());
  Field(prefix + "leader", status.core.leader.value());
  Field(prefix + "commit_index", status.core.commit_index.value());
  Field(prefix + "applied_index", status.applied_index.value());
  Field(prefix + "last_index", status.core.last_index.value());
  Field(prefix + "snapshot_index", status.snapshot_index.value());
  Field(prefix + "snapshots_installed", status.snapshots_installed);
  Field(prefix + "log_size_bytes", status.log_size_bytes);
  Field(prefix + "has_quorum", status.has_quorum ? 1 : 0);
  Field(prefix + "proposals_in_flight", status.proposals_in_flight);
}

void InfoReport::Raft() {
  const std::shared_ptr<const ClusterState> state = node_.env.Cluster();
  Heading("Raft");
  Field("node_id", node_.env.options.node.value());
  Field("cluster_nodes", state->members.size());
  Field("cluster_shards", state->shards.size());
  Field("feature_level", state->feature_level.value());
  for (const auto& [group, replica] : node_.routing->router.Replicas()) {
    RaftGroup(group, *replica.group);
  }
}

// A section and whether INFO without arguments shows it.
struct Section {
  std::string_view name;
  bool is_default = true;
  void (InfoReport::*write)() = nullptr;
};

constexpr Section kSections[] = {
    {"server", true, &InfoReport::Server},
    {"clients", true, &InfoReport::Clients},
    {"memory", true, &InfoReport::Memory},
    {"persistence", true, &InfoReport::Persistence},
    {"stats", true, &InfoReport::Stats},
    {"replication", true, &InfoReport::Replication},
    {"cpu", true, &InfoReport::Cpu},
    {"commandstats", false, &InfoReport::CommandStats},
    {"latencystats", false, &InfoReport::LatencyStats},
    {"errorstats", true, &InfoReport::ErrorStats},
    {"cluster", true, &InfoReport::Cluster},
    {"keyspace", true, &InfoReport::Keyspace},
    {"raft", true, &InfoReport::Raft},
};

bool IsWanted(const Section& section, Arguments wanted) {
  if (wanted.empty()) return section.is_default;
  for (std::string_view name : wanted) {
    if (EqualsIgnoringCase(name, section.name) || EqualsIgnoringCase(name, "all") ||
        EqualsIgnoringCase(name, "everything")) {
      return true;
    }
    if (EqualsIgnoringCase(name, "default") && section.is_default) return true;
  }
  return false;
}

}  // namespace

bool ShowsKeyspace(Arguments arguments) {
  return IsWanted({.name = "keyspace"}, arguments.subspan(1));
}

Reply ServeInfo(Session& session, Arguments arguments) {
  InfoReport report(*session.node);
  for (const Section& section : kSections) {
    if (IsWanted(section, arguments.subspan(1))) (report.*section.write)();
  }
  return Reply::Verbatim(report.Take());
}

}  // namespace seshat
