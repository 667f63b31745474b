// INFO: Redis's sections and fields, as far as they mean something here, and our own `# Raft`. A
// field whose value would be invented is left out. LASTSAVE shows a part of the same.
// Source: Redis 7.0.15, genRedisInfoString.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "handlers/replication_report.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/host_port.h"
#include "seshat/clients/process_usage.h"

namespace seshat {
namespace {

std::string HumanBytes(std::uint64_t bytes) {
  const auto value = static_cast<double>(bytes);
  if (bytes < 1024) return fmt::format("{}B", bytes);
  if (bytes < 1024 * 1024) return fmt::format("{:.2f}K", value / 1024);
  if (bytes < 1024 * 1024 * 1024) return fmt::format("{:.2f}M", value / (1024 * 1024));
  return fmt::format("{:.2f}G", value / (1024 * 1024 * 1024));
}

std::int64_t WholeSeconds(Duration span) {
  return std::chrono::duration_cast<std::chrono::seconds>(span).count();
}

// Unix time of the last snapshot, or of the node's start if there is none.
std::int64_t LastSaveTime(const Environment& env, const SnapshotKeeperStatus& saves) {
  return (saves.last_kept_at.value != 0 ? saves.last_kept_at : env.started_at_wall).value / 1000;
}

// The keys that blocked clients wait for. Threads: owned by its user.
struct BlockingKeys {
  void Add(const ClientRecord& client) {
    const std::shared_ptr<const QueuedCommand> command = client.GetBlockedCommand();
    if (command == nullptr) return;
    const int database = client.database.load(std::memory_order_relaxed);
    const CommandSpec& spec = *command->spec;
    const Arguments arguments = command->arguments.view();
    if (spec.data.awaited_keys == nullptr) {
      for (const std::string_view key : KeysOf(spec, arguments)) all.emplace(database, key);
      return;
    }
    for (const AwaitedKey& awaited : spec.data.awaited_keys(arguments)) {
      all.emplace(database, awaited.key);
      if (awaited.group) of_groups.emplace(database, awaited.key);
    }
  }

  std::set<std::pair<int, std::string>> all;
  std::set<std::pair<int, std::string>> of_groups;  // their removal ends a wait, too
};

// Threads: owned by its user, for one command.
class InfoReport {
 public:
  explicit InfoReport(const Session& session) : session_(session) {}

  void Heading(std::string_view title) {
    fmt::format_to(std::back_inserter(text_), "{}# {}\r\n", text_.empty() ? "" : "\r\n", title);
  }

  void Server() {
    const std::int64_t uptime = WholeSeconds(node_.env.Now() - node_.env.started_at);
    const auto cluster = node_.env.Cluster();
    const ClusterMember* self = cluster->FindMember(node_.env.options.node);
    Field("redis_version", kShownRedisVersion);
    Field("redis_git_sha1", "00000000");
    Field("redis_git_dirty", 0);
    Field("redis_mode", session_.ModeName());
    Field("seshat_version", node_.env.options.seshat_version);
    Field("seshat_commit", node_.env.options.seshat_commit);
    Field("seshat_cluster_id", ToHex(cluster->cluster_id));
    Field("seshat_members",
          fmt::to_string(fmt::join(
              cluster->members | std::views::transform(&ClusterMember::client_address), ",")));
    Field("os", IdentifyProcess().os);
    Field("arch_bits", 64);
    Field("process_id", IdentifyProcess().process_id);
    Field("run_id", node_.env.options.run_id);
    Field("tcp_port", self == nullptr ? 0 : SplitHostPort(self->client_address).port);
    Field("server_time_usec", node_.env.ports.clock->WallNow().value * 1000);
    Field("uptime_in_seconds", uptime);
    Field("uptime_in_days", uptime / 86400);
    Field("io_threads_active", 0);
  }

  void Clients() {
    Field("connected_clients", node_.clients.registry.size());
    Field("maxclients", node_.env.options.clients_max);
    std::size_t blocked = 0;
    std::size_t subscribed = 0;
    std::size_t watching = 0;
    BlockingKeys blocking_keys;
    for (const auto& client : node_.clients.registry.All()) {
      if (client->IsBlocked()) ++blocked;
      blocking_keys.Add(*client);
      if (client->IsSubscribed()) ++subscribed;
      if (client->watched_keys.load(std::memory_order_relaxed) > 0) ++watching;
    }
    Field("blocked_clients", blocked);
    Field("throttled_clients", node_.env.ports.memory->GetStatistics().waiting_clients);
    Field("tracking_clients", node_.clients.tracking.GetCounts().clients);
    Field("pubsub_clients", subscribed);
    Field("watching_clients", watching);
    Field("total_blocking_keys", blocking_keys.all.size());
    Field("total_blocking_keys_on_nokey", blocking_keys.of_groups.size());
  }

  void Memory() {
    Field("used_memory", usage().allocated_bytes);
    Field("used_memory_human", HumanBytes(usage().allocated_bytes));
    Field("used_memory_rss", usage().resident_bytes);
    Field("used_memory_rss_human", HumanBytes(usage().resident_bytes));
    Field("used_memory_peak", usage().resident_bytes_max);
    Field("used_memory_peak_human", HumanBytes(usage().resident_bytes_max));
    Field("total_system_memory", usage().memory_total_bytes);
    Field("total_system_memory_human", HumanBytes(usage().memory_total_bytes));
    const std::uint64_t limit = node_.env.settings.memory_bytes_max.load(std::memory_order_relaxed);
    Field("maxmemory", limit);
    Field("maxmemory_human", HumanBytes(limit));
    Field("maxmemory_policy", "noeviction");
    const MemoryAccount::Statistics account = node_.env.ports.memory->GetStatistics();
    Field("mem_clients_normal", account.usage.total());
    Field("mem_clients_limit", account.bound_bytes);
    Field("allocator_allocated", usage().allocated_bytes);
    // More than 1: the allocator holds memory that the program has given back.
    const auto allocated = static_cast<double>(std::max<std::uint64_t>(usage().allocated_bytes, 1));
    Field("mem_fragmentation_ratio",
          fmt::format("{:.2f}", static_cast<double>(usage().resident_bytes) / allocated));
    Field("mem_fragmentation_bytes", static_cast<std::int64_t>(usage().resident_bytes) -
                                         static_cast<std::int64_t>(usage().allocated_bytes));
    Field("number_of_cached_scripts", node_.scripts->script_count());
    std::uint64_t pending = 0;
    std::uint64_t collected = 0;
    for (const auto& [group, replica] : node_.routing->router.Replicas()) {
      pending += replica.info->garbage_objects.load(std::memory_order_relaxed);
      collected += replica.info->objects_collected.load(std::memory_order_relaxed);
    }
    Field("lazyfree_pending_objects", pending);
    Field("lazyfreed_objects", collected);
    Field("mem_allocator", usage().allocator);
  }

  void Persistence() {
    std::uint64_t log_bytes = 0;
    std::uint64_t entries_since_snapshot = 0;
    for (const auto& [group, replica] : node_.routing->router.Replicas()) {
      const GroupStatus status = replica.group->GetStatus();
      log_bytes += status.log_size_bytes;
      entries_since_snapshot += status.entries_since_snapshot;
    }
    // This node's own snapshots stand for Redis's RDB files.
    const Environment& env = node_.env;
    const auto saves = env.ports.snapshots ? env.ports.snapshots->status() : SnapshotKeeperStatus{};
    Field("loading", 0);
    Field("rdb_changes_since_last_save", entries_since_snapshot);
    Field("rdb_bgsave_in_progress", saves.is_taking ? 1 : 0);
    Field("rdb_last_save_time", LastSaveTime(env, saves));
    Field("rdb_last_bgsave_status", saves.has_last_failed ? "err" : "ok");
    Field("rdb_last_bgsave_time_sec", saves.last_took ? WholeSeconds(*saves.last_took) : -1);
    Field("rdb_current_bgsave_time_sec",
          saves.is_taking ? WholeSeconds(env.Now() - saves.taking_since) : -1);
    Field("rdb_saves", saves.taken);
    // What Redis's append-only file is for, the Raft log does here.
    Field("aof_enabled", 1);
    Field("aof_rewrite_in_progress", 0);
    Field("aof_last_write_status", "ok");
    Field("aof_current_size", log_bytes);
  }

  void Stats() {
    std::uint64_t expired = 0;
    std::uint64_t expired_fields = 0;
    std::uint64_t hits = 0;
    std::uint64_t misses = 0;
    bool is_expiry_held = false;
    for (const auto& [group, replica] : node_.routing->router.Replicas()) {
      if (group == kFirstDataGroup) is_expiry_held = replica.info->changes.applied()->holds_expiry;
      expired += replica.info->keys_expired.load(std::memory_order_relaxed);
      expired_fields += replica.info->fields_expired.load(std::memory_order_relaxed);
      hits += replica.info->lookups.hits.load(std::memory_order_relaxed);
      misses += replica.info->lookups.misses.load(std::memory_order_relaxed);
    }
    const RequestMetrics& requests = node_.clients.metrics;
    const RequestRates rates = requests.RatesAt(node_.env.Now());
    Field("total_connections_received", node_.clients.registry.accepted());
    Field("total_commands_processed", requests.total());
    Field("instantaneous_ops_per_sec", std::lround(rates.requests));
    Field("total_net_input_bytes", requests.bytes_in());
    Field("total_net_output_bytes", requests.bytes_out());
    Field("instantaneous_input_kbps", fmt::format("{:.2f}", rates.bytes_in / 1024));
    Field("instantaneous_output_kbps", fmt::format("{:.2f}", rates.bytes_out / 1024));
    Field("rejected_connections", node_.clients.registry.refused());
    Field("expired_subkeys", expired_fields);
    Field("expired_keys", expired);
    Field("expired_keys_active", expired);  // a key that a write finds expired is not counted
    Field("expiry_held", is_expiry_held ? 1 : 0);
    Field("evicted_keys", 0);
    Field("evicted_clients", node_.env.ports.memory->GetStatistics().evicted_clients);
    Field("keyspace_hits", hits);
    Field("keyspace_misses", misses);
    Field("pubsub_channels", node_.clients.subscriptions.size(ChannelKind::kChannel));
    Field("pubsub_patterns", node_.clients.subscriptions.size(ChannelKind::kPattern));
    Field("pubsubshard_channels", node_.clients.subscriptions.size(ChannelKind::kShardChannel));
    Field("migrate_cached_sockets", 0);  // each MIGRATE has a connection of its own
    Field("total_error_replies", requests.errors());
    const KeyTracking::Counts tracking = node_.clients.tracking.GetCounts();
    Field("tracking_total_keys", tracking.keys);
    Field("tracking_total_items", tracking.items);
    Field("tracking_total_prefixes", tracking.prefixes);
    for (std::size_t i = 0; i < kRefusalReasons.size(); ++i) {
      Field(fmt::format("acl_access_denied_{}", kRefusalReasons[i].second),
            node_.clients.refusals[i].load());
    }
  }

  void Replication() {
    if (session_.talks_to_sentinel) return;
    const ReplicationPicture picture = TakeReplicationPicture(node_);
    Field("role", picture.master ? "slave" : "master");
    if (picture.master) {
      Field("master_host", picture.master->host);
      Field("master_port", picture.master->port);
      Field("master_link_status", picture.is_linked ? "up" : "down");
      Field("master_sync_in_progress", 0);
      Field("slave_repl_offset", picture.offset);
      Field("slave_read_only", 0);
    }
    Field("connected_slaves", picture.replicas.size());
    for (std::size_t i = 0; i < picture.replicas.size(); ++i) {
      const ReplicaPicture& replica = picture.replicas[i];
      Field(fmt::format("slave{}", i),
            fmt::format("ip={},port={},state={},offset={},lag={}", replica.address.host,
                        replica.address.port, replica.is_online ? "online" : "send_bulk",
                        replica.offset, replica.lag_seconds));
    }
    Field("master_repl_offset", picture.offset);
  }

  void Cpu() {
    Field("used_cpu_sys", fmt::format("{:.6f}", usage().system_seconds));
    Field("used_cpu_user", fmt::format("{:.6f}", usage().user_seconds));
    Field("used_cpu_sys_children", fmt::format("{:.6f}", usage().children_system_seconds));
    Field("used_cpu_user_children", fmt::format("{:.6f}", usage().children_user_seconds));
  }

  void CommandStats() {
    for (const auto& command : node_.clients.metrics.ByCommand()) {
      const auto usec =
          std::chrono::duration_cast<std::chrono::microseconds>(command.total).count();
      Field(fmt::format("cmdstat_{}", command.name),
            fmt::format("calls={},usec={},usec_per_call={:.2f},rejected_calls=0,failed_calls={}",
                        command.calls, usec,
                        static_cast<double>(usec) / static_cast<double>(command.calls),
                        command.failed_calls));
    }
  }

  void LatencyStats() {
    for (const auto& command : node_.clients.metrics.ByCommand()) {
      Field(fmt::format("latency_percentiles_usec_{}", command.name),
            fmt::format("p50={},p99={},p99.9={}", command.Percentile(0.5).count(),
                        command.Percentile(0.99).count(), command.Percentile(0.999).count()));
    }
  }

  void ErrorStats() {
    for (const auto& [prefix, count] : node_.clients.metrics.ByError()) {
      Field(fmt::format("errorstat_{}", prefix), fmt::format("count={}", count));
    }
  }

  // A script can make any value the prefix of an error.
  void KnownErrorStats() {
    constexpr std::string_view kKnown[] = {"BUSY",      "CLUSTERDOWN", "CROSSSLOT", "ERR",
                                           "EXECABORT", "LOADING",     "MISCONF",   "MOVED",
                                           "NOAUTH",    "NOPERM",      "NOSCRIPT",  "OOM",
                                           "TRYAGAIN",  "UNKNOWN",     "WRONGPASS", "WRONGTYPE"};
    for (const auto& [prefix, count] : node_.clients.metrics.ByError()) {
      if (std::ranges::count(kKnown, prefix) == 0) continue;
      Field(fmt::format("errorstat_{}", prefix), fmt::format("count={}", count));
    }
  }

  void Cluster() { Field("cluster_enabled", IsCluster(node_.env.options.redis_mode) ? 1 : 0); }

  void Keyspace() {
    LeaderDirectory& leaders = node_.routing->leaders;
    const SlotSet slots = session_.SeesOwnSlots()
                              ? leaders.Masters()->SlotsOf(node_.env.options.node)
                              : SlotSet::All();
    for (const auto& [database, keys] : leaders.CountKeys(slots)) {
      Field(fmt::format("db{}", database),
            fmt::format("keys={},expires={},avg_ttl=0,subexpiry={}", keys.all, keys.with_expiry,
                        keys.with_field_ttls));
    }
  }

  void RaftGroup(GroupId group, const ShardGroup& replica) {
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

  void Raft() {
    const std::shared_ptr<const ClusterState> state = node_.env.Cluster();
    Field("node_id", node_.env.options.node.value());
    Field("cluster_nodes", state->members.size());
    Field("cluster_shards", state->shards.size());
    Field("feature_level", state->feature_level.value());
    for (const auto& [group, replica] : node_.routing->router.Replicas()) {
      RaftGroup(group, *replica.group);
    }
  }

  std::string Take() { return std::move(text_); }

 private:
  const ProcessUsage& usage() { return usage_ ? *usage_ : usage_.emplace(ReadProcessUsage()); }
  template <typename T>
  void Field(std::string_view name, const T& value) {
    fmt::format_to(std::back_inserter(text_), "{}:{}\r\n", name, value);
  }

  const Session& session_;
  const Subsystems& node_ = *session_.node;
  std::optional<ProcessUsage> usage_;
  std::string text_;
};

// A section and whether INFO without arguments shows it.
struct Section {
  std::string_view name;
  bool is_default = true;
  void (InfoReport::*write)() = nullptr;
};

constexpr Section kSections[] = {
    {"Server", true, &InfoReport::Server},
    {"Clients", true, &InfoReport::Clients},
    {"Memory", true, &InfoReport::Memory},
    {"Persistence", true, &InfoReport::Persistence},
    {"Stats", true, &InfoReport::Stats},
    {"Replication", true, &InfoReport::Replication},
    {"CPU", true, &InfoReport::Cpu},
    {"Commandstats", false, &InfoReport::CommandStats},
    {"Latencystats", false, &InfoReport::LatencyStats},
    {"Errorstats", true, &InfoReport::ErrorStats},
    {"Cluster", true, &InfoReport::Cluster},
    {"Keyspace", true, &InfoReport::Keyspace},
    {"Raft", true, &InfoReport::Raft},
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

bool ShowsKeyspace(Arguments arguments) {
  return IsWanted({.name = "keyspace"}, arguments.subspan(1));
}

Reply ServeInfo(Session& session, Arguments arguments) {
  InfoReport report(session);
  for (const Section& section : kSections) {
    if (!IsWanted(section, arguments.subspan(1))) continue;
    report.Heading(section.name);
    (report.*section.write)();
  }
  return Reply::Verbatim(report.Take());
}

Reply LastSave(Session& session, Arguments /*arguments*/) {
  const Environment& env = session.node->env;
  if (env.ports.snapshots == nullptr) return Reply::Error("ERR this node takes no snapshots");
  return Reply::Integer(LastSaveTime(env, env.ports.snapshots->status()));
}

}  // namespace

std::string ShareableInfo(const Session& session) {
  InfoReport report(session);
  for (const Section& section : kSections) {
    if (section.write == &InfoReport::Keyspace) continue;
    report.Heading(section.name);
    section.write == &InfoReport::ErrorStats ? report.KnownErrorStats() : (report.*section.write)();
  }
  return report.Take();
}

std::span<const CommandSpec> InfoCommands() {
  constexpr auto kOperators = AclCategory::kAdmin | AclCategory::kDangerous;
  static constexpr CommandSpec kCommands[] = {
      NodeCommand("info", -1, kAnyTime, AclCategory::kDangerous, ServeInfo,
                  {.needs_survey = ShowsKeyspace}),
      NodeCommand("lastsave", 1, kAnyTime | CommandFlag::kFast, kOperators, LastSave),
      NodeCommand("role", 1, kAnyTime | CommandFlag::kNoScript | CommandFlag::kFast, kOperators,
                  TellRole),
  };
  return kCommands;
}

}  // namespace seshat
