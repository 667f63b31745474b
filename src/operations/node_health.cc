#include "seshat/operations/node_health.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <map>
#include <system_error>
#include <utility>

#include "archive_report.h"
#include "seshat/admin/operator_output.h"
#include "seshat/base/byte_text.h"
#include "seshat/cluster/clock_skew.h"
#include "seshat/operations/operator_requests.h"
#include "seshat/runtime/data_directory.h"

namespace seshat {
namespace {

constexpr std::uint64_t kReadyLagEntriesMax = 100;  // exclusive
// The steward comes round 20 times a second; one slow disk sync must not look like death.
constexpr Duration kLivenessMax = std::chrono::seconds(30);

std::string NameInReason(const v1::GroupReport& group) {
  return group.group_id() > kFirstDataGroup.value() ? group.name() : group.name() + " group";
}

// The same label as on the raft_* metrics.
MetricLabels::value_type GroupLabel(GroupId group) {
  return {"raft_group",
          group > kFirstDataGroup ? fmt::format("shard_{}", group.value()) : GroupName(group)};
}

// With bytes that are not UTF-8, which a path may have and a message may not, as \xNN.
std::string AbsolutePath(const std::string& path) {
  std::error_code error;
  const std::filesystem::path absolute = std::filesystem::weakly_canonical(path, error);
  return EscapeUserText(error ? path : absolute.string());
}

std::string ProblemOf(const GroupStatus& status, const v1::GroupReport& report) {
  if (status.core.leader == kNoNode) {
    return "no leader is known: fewer than a majority of the voters can be reached, or an election "
           "is going on";
  }
  if (!status.has_quorum) return "no quorum: too few voters have been heard of lately";
  // Few entries may be much data, and none of it is here while a snapshot is fetched.
  const bool is_behind = report.lag_entries() >= kReadyLagEntriesMax || status.fetching ||
                         status.applied_index < status.commit_at_start;
  if (!is_behind) return "";
  return fmt::format("{} entries behind{}", report.lag_entries(),
                     status.fetching ? ": fetching a snapshot from the leader" : "");
}

const char* StateOfMember(const ClusterMember& member, const ClusterState& state) {
  if (member.is_leaving) return "leaving";
  if (!state.IsPlaced(member.id)) return "joining";
  const bool votes =
      std::ranges::binary_search(state.FindShard(kFirstDataGroup)->replicas, member.id);
  return votes ? "voter" : "learner";
}

// No client depends on a replica that is on its way here or away, or on a shard without slots.
bool ServesClients(const v1::GroupReport& group, const ClusterState& state, NodeId node) {
  if (group.group_id() <= kFirstDataGroup.value()) return true;
  const ShardPlacement* const shard = state.FindShard(GroupId(group.group_id()));
  return shard != nullptr && !shard->slots.empty() &&
         std::ranges::binary_search(shard->replicas, node);
}

// A slowdown of all disks must not take every node out of a load balancer.
bool IsStalledAloneOrForLong(NodeId self, const FitnessReports& reports) {
  constexpr Duration kLongStall = std::chrono::seconds(10);
  const FitnessReport& own = reports.at(self);
  const auto is_faster = [&](const auto& node) { return RespondsMuchFaster(node.second, own); };
  return own.impairment == Impairment::kDiskStall &&
         (own.oldest_open >= kLongStall || std::ranges::any_of(reports, is_faster));
}

std::vector<std::string> CutLinks(const FitnessReports& reports) {
  std::set<std::pair<NodeId, NodeId>> links;
  std::vector<std::string> problems;
  for (const auto& [node, report] : reports) {
    for (const auto& [peer, relay] : report.relays) {
      const auto [link, is_new] = links.emplace(std::min(node, peer), std::max(node, peer));
      if (!is_new) continue;
      problems.push_back(fmt::format("the link between nodes {} and {} is down; node {} relays",
                                     link->first.value(), link->second.value(), relay.value()));
    }
  }
  return problems;
}

void AddLoad(const LoadSummary& load, v1::StatusReport& report) {
  for (v1::MemberReport& member : *report.mutable_nodes()) {
    const auto cpu = load.cpu.find(NodeId(member.node_id()));
    if (cpu == load.cpu.end()) continue;
    member.set_cpu_percent(static_cast<std::uint64_t>(100 * std::min(1.0, cpu->second.Highest())));
  }
  v1::LimitReport& limit = *report.mutable_limit();
  limit.set_kind(load.limit.kind);
  limit.set_summary(load.limit.summary);
  limit.set_advice(load.limit.advice);
  limit.set_more_nodes_help(load.limit.more_nodes_help);
  limit.set_cluster_mode_helps(load.limit.cluster_mode_helps);
  limit.set_busy_slot(load.limit.busy_slot.value_or(Slot()).value());
  limit.set_spanning_percent(load.limit.spanning_percent);
}

}  // namespace

v1::GroupReport ReportOf(const GroupStatus& status) {
  v1::GroupReport report;
  report.set_group_id(status.group.value());
  report.set_name(GroupName(status.group));
  report.set_role(std::string(ToString(status.core.role)));
  report.set_leader(status.core.leader.value());
  report.set_term(status.core.term.value());
  report.set_commit(status.core.commit_index.value());
  report.set_applied(status.applied_index.value());
  report.set_last(status.core.last_index.value());
  const LogIndex known = std::max(status.known_commit, status.core.commit_index);
  report.set_lag_entries(known > status.applied_index ? known.value() - status.applied_index.value()
                                                      : 0);
  report.set_log_size_bytes(status.log_size_bytes);
  report.set_snapshot(status.snapshot_index.value());
  if (const auto& fetching = status.fetching) {
    report.set_fetching_snapshot(fetching->index.value());
    report.set_fetching_keys(fetching->keys);
    report.set_keys_fetched(std::min(fetching->rows_received, fetching->keys));
    report.set_bytes_fetched(fetching->bytes_received);
  }
  report.set_clock_skew_ms(status.clock_skew_ms);
  report.set_has_quorum(status.has_quorum);
  for (const NodeId voter : status.core.configuration.Voters()) report.add_voters(voter.value());
  for (const NodeId learner : status.core.configuration.learners) {
    report.add_learners(learner.value());
  }
  for (const FollowerStatus& each : status.core.followers) {
    v1::FollowerReport& follower = *report.add_followers();
    follower.set_node_id(each.id.value());
    follower.set_match(each.match.value());
    follower.set_is_active(each.recently_active);
  }
  report.set_problem(ProblemOf(status, report));
  return report;
}

NodeHealth::NodeHealth(const NodeConfig& config, const std::string& store_id,
                       const NodeHealthPorts& ports)
    : config_(config),
      store_id_(ToHex(store_id)),
      ports_(ports),
      data_dir_(AbsolutePath(config.data_dir)),
      started_at_(ports.clock->Now()) {}

void NodeHealth::ExportMetrics(MetricRegistry& metrics) {
  const std::vector<v1::MemberReport> members = Members();
  const auto nodes = std::ranges::count_if(members, &v1::MemberReport::is_connected);
  const std::vector<v1::GroupReport> groups = Groups();
  const auto shards = std::ranges::count_if(groups, [](const v1::GroupReport& group) {
    return group.group_id() != kSystemGroup.value() && group.leader() != 0 && group.has_quorum();
  });
  metrics.GetGauge("cluster_nodes", "Members, those that are joining included.", {})
      .Set(static_cast<double>(members.size()));
  metrics
      .GetGauge("cluster_nodes_healthy", "Members that this node can send to, itself included.", {})
      .Set(static_cast<double>(nodes));
  metrics.GetGauge("cluster_shards_healthy", "Shards with a quorum, as this node sees it.", {})
      .Set(static_cast<double>(shards));
  metrics.GetGauge("cluster_expiry_held", "1 while no key expires, as during an import.", {})
      .Set(ports_.is_expiry_held() ? 1 : 0);
  const MetricLabels build{{"node_id", std::to_string(config_.node_id.value())},
                           {"version", SESHAT_VERSION},
                           {"commit", config_.commit}};
  metrics.GetGauge("build_info", "Always 1; the labels identify the binary.", build).Set(1);
  ExportVoters(metrics);
  ExportFitness(metrics);
  if (config_.archive.IsEnabled()) {
    const ArchiveStatus status = ports_.archive_status();
    ExportArchiveMetrics(status, std::exchange(exported_archive_, status), metrics);
  }
}

void NodeHealth::ExportFitness(MetricRegistry& metrics) {
  using enum Impairment;
  const FitnessReports reports = ports_.fitness->Reports();
  for (const NodeId node : std::exchange(exported_nodes_, {})) {
    if (reports.contains(node)) continue;
    metrics.Remove("cluster_node_unfit", {"member", std::to_string(node.value())});
  }
  for (const auto& [node, report] : reports) {
    exported_nodes_.insert(node);
    for (const Impairment reason : {kPacketLoss, kLowSpace, kSlowReads, kSlowSyncs, kDiskStall}) {
      const MetricLabels labels{{"member", std::to_string(node.value())},
                                {"reason", std::string(ToString(reason))}};
      metrics.GetGauge("cluster_node_unfit", "1 while a member is unfit to lead.", labels)
          .Set(report.impairment == reason ? 1 : 0);
    }
  }
}

void NodeHealth::ExportVoters(MetricRegistry& metrics) {
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  const std::vector<VoterSet> sets = VoterSets(*state);
  std::map<GroupId, const VoterSet*> weakest;  // a joint configuration has two sets
  for (const VoterSet& set : sets) {
    const VoterSet*& known = weakest[set.group];
    if (known == nullptr || set.Margin() < known->Margin()) known = &set;
  }
  for (const GroupId group : std::exchange(exported_groups_, {})) {
    if (!weakest.contains(group)) metrics.Remove("cluster_voters", GroupLabel(group));
  }
  for (const auto& [group, set] : weakest) {
    exported_groups_.insert(group);
    const MetricLabels labels{GroupLabel(group)};
    metrics.GetGauge("cluster_voters", "Voters of each group of the cluster.", labels)
        .Set(static_cast<double>(set->voters));
    metrics.GetGauge("cluster_voters_live", "Reachable voters whose disk is not stalled.", labels)
        .Set(static_cast<double>(set->live.size()));
  }
  const ZoneMap zones(*state);
  const v1::FaultTolerance tolerance =
      FaultToleranceOf(sets, zones, state->ReplicasOfAShard(ports_.replicas()));
  metrics.GetGauge("cluster_zones", "Zones that have a member.", {})
      .Set(static_cast<double>(zones.CountZones()));
  const std::string help = "Further nodes, or zones, whose loss leaves every group a majority.";
  metrics.GetGauge("cluster_fault_tolerance", help, {{"kind", "nodes"}})
      .Set(static_cast<double>(tolerance.nodes()));
  metrics.GetGauge("cluster_fault_tolerance", help, {{"kind", "zones"}})
      .Set(static_cast<double>(tolerance.zones()));
}

std::vector<VoterSet> NodeHealth::VoterSets(const ClusterState& state) const {
  if (!state.IsBootstrapped()) return {};
  std::set<NodeId> live;
  const FitnessReports fitness = ports_.fitness->Reports();
  for (const ClusterMember& member : state.members) {
    const bool is_stalled =
        fitness.contains(member.id) && IsStalledAloneOrForLong(member.id, fitness);
    if (IsReachable(member.id) && !is_stalled) live.insert(member.id);
  }
  const auto is_live = [&](NodeId node) { return live.contains(node); };
  const auto local_configuration = [&](GroupId group) {
    const std::shared_ptr<GroupDriver> driver = ports_.groups->Find(group);
    return driver ? driver->GetStatus().core.configuration : Configuration();
  };
  std::vector<VoterSet> sets;
  for (const ShardPlacement& shard : state.shards) {
    if (!shard.IsOnEveryNode() && shard.slots.empty() && !state.MoveOf(shard.group)) continue;
    // A voter's log is ahead of the shard map, and has the joint configurations.
    const bool votes = std::ranges::binary_search(shard.replicas, config_.node_id);
    Configuration configuration = votes ? local_configuration(shard.group) : Configuration();
    if (configuration.voters.empty()) configuration.voters = shard.replicas;
    AppendVoterSets(shard.group, configuration, is_live, sets);
  }
  AppendVoterSets(kSystemGroup, local_configuration(kSystemGroup), is_live, sets);
  return sets;
}

HealthAnswer NodeHealth::GetLiveness() const {
  const Duration silence = std::max(ports_.clock->Now() - ports_.last_round(),
                                    ports_.fitness->Reports().at(config_.node_id).oldest_open);
  if (is_stopping_ || silence < kLivenessMax) return {};
  return {{fmt::format("no progress for {} s",
                       std::chrono::duration_cast<std::chrono::seconds>(silence).count())}};
}

HealthAnswer NodeHealth::GetReadiness() const {
  HealthAnswer answer;
  if (is_stopping_) answer.reasons.push_back("shutting down");
  // Logins, blocked clients and notifications need this node's own replicas.
  if (IsStalledAloneOrForLong(config_.node_id, ports_.fitness->Reports())) {
    answer.reasons.emplace_back("the disk does not respond");
  }
  std::ranges::move(ports_.obstacles(), std::back_inserter(answer.reasons));
  for (const v1::GroupReport& group : Groups()) {
    if (group.problem().empty() || !ServesClients(group, *ports_.cluster->Get(), config_.node_id))
      continue;
    answer.reasons.push_back(fmt::format("{}: {}", NameInReason(group), group.problem()));
    answer.is_catching_up |= group.leader() != 0 && group.has_quorum();
  }
  return answer;
}

HealthAnswer NodeHealth::GetHealth() const {
  HealthAnswer answer;
  const std::vector<v1::GroupReport> groups = Groups();
  if (groups.empty()) answer.reasons = ports_.obstacles();
  for (const v1::GroupReport& group : groups) {
    if (group.has_quorum() && group.leader() != 0) continue;
    if (!ServesClients(group, *ports_.cluster->Get(), config_.node_id)) continue;
    answer.reasons.push_back(fmt::format("{}: {}", NameInReason(group), group.problem()));
  }
  std::ranges::move(ProblemsOfOtherShards(), std::back_inserter(answer.reasons));
  if (answer.IsGood()) return answer;
  for (const v1::MemberReport& member : Members()) {
    if (member.problem().empty()) continue;
    answer.reasons.push_back(fmt::format("node {}: {}", member.node_id(), member.problem()));
  }
  return answer;
}

v1::StatusReport NodeHealth::GetStatus() const {
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  v1::StatusReport report;
  report.set_node_id(config_.node_id.value());
  report.set_version(SESHAT_VERSION);
  report.set_commit(config_.commit);
  report.set_cluster_id(ToHex(state->cluster_id));
  report.set_store_id(store_id_);
  report.set_data_dir(data_dir_);
  const Duration uptime = ports_.clock->Now() - started_at_;
  report.set_uptime_s(
      static_cast<std::uint64_t>(std::chrono::duration_cast<std::chrono::seconds>(uptime).count()));
  report.set_pid(static_cast<std::uint64_t>(::getpid()));
  bool is_healthy = true;
  for (v1::MemberReport& member : Members()) {
    is_healthy = is_healthy && member.problem().empty();
    *report.add_nodes() = std::move(member);
  }
  for (const NodeId removed : state->removed) report.add_removed_nodes(removed.value());
  ClockSkew skew;
  for (v1::GroupReport& group : Groups()) {
    skew.Add(GroupId(group.group_id()), group.clock_skew_ms());
    if (!group.problem().empty() && ServesClients(group, *state, config_.node_id))
      is_healthy = false;
    *report.add_groups() = std::move(group);
  }
  for (const auto& [node, fitness] : ports_.fitness->Reports()) {
    const ClockSkew of_node =
        node == config_.node_id ? skew : ClockSkew{fitness.skew.shard, fitness.skew.ms};
    if (of_node.IsExcessive()) report.add_problems(of_node.Warning(node));
  }
  report.set_expiry_held(ports_.is_expiry_held());
  AddShards(*state, report);
  *report.mutable_fault_tolerance() = FaultToleranceOf(VoterSets(*state), ZoneMap(*state),
                                                       state->ReplicasOfAShard(ports_.replicas()));
  for (const std::string& problem : ProblemsOfOtherShards()) report.add_problems(problem);
  for (const std::string& obstacle : ports_.obstacles()) report.add_problems(obstacle);
  for (const std::string& link : CutLinks(ports_.fitness->Reports())) report.add_problems(link);
  if (is_stopping_) report.add_problems("shutting down");
  if (const auto refusal = ports_.disk->Refusal()) report.add_problems(*refusal);
  if (ports_.is_out_of_memory()) {
    report.add_problems(fmt::format("node {} is above maxmemory, and refuses writes that add data",
                                    config_.node_id.value()));
  }
  if (config_.archive.IsEnabled()) {
    AddArchiveReport(config_.archive, ports_.archive_status(), report);
  }
  report.set_healthy(is_healthy && report.problems().empty());
  return report;
}

void NodeHealth::AddShards(const ClusterState& state, v1::StatusReport& report) const {
  ShardOverview overview = ports_.balancer->Overview();
  for (const std::string& step : overview.steps) report.add_balancer_steps(step);
  if (config_.redis_mode == RedisMode::kCluster) overview.load.limit.cluster_mode_helps = false;
  AddLoad(overview.load, report);
  for (const ShardPlacement& shard : state.shards) {
    const ShardFigures& figures = overview.shards[shard.group];
    const std::shared_ptr<GroupDriver> driver = ports_.groups->Find(shard.group);
    const bool is_here = driver && std::ranges::binary_search(shard.replicas, config_.node_id);
    v1::ShardReport& row = *report.add_shards();
    row.set_shard_id(shard.group.value());
    row.set_slots(shard.slots.ToString());
    row.set_slot_count(shard.slots.Count());
    const NodeId leader = is_here ? NodeId(driver->view().leader.load()) : figures.leader;
    if (IsReachable(leader)) row.set_leader(leader.value());
    for (const NodeId node : shard.replicas) row.add_replicas(node.value());
    for (const NodeId node : shard.wanted.empty() ? shard.replicas : shard.wanted) {
      row.add_wanted(node.value());
    }
    row.set_wanted_reason(shard.reason);
    row.set_keys(figures.keys);
    row.set_bytes(figures.bytes);
    row.set_commands_per_second(figures.load);
    row.set_canceled_move_id(shard.canceled_move);
    row.set_is_correcting_clock(state.correction.Awaits(shard.group));
    const SlotMove* const move = state.MoveOf(shard.group);
    if (move == nullptr || move->from != shard.group) continue;
    row.set_moving_to(move->to.value());
    row.set_moving_slots(move->slots.ToString());
    row.set_moving_reason(move->reason);
    row.set_keys_moved(figures.keys_moved);
    row.set_is_handed_over(move->is_handed_over);
    row.set_move_id(move->id);
    row.set_is_canceling(move->is_canceling);
  }
}

bool NodeHealth::IsReachable(NodeId node) const {
  return node == config_.node_id || ports_.transport->Connected(node);
}

std::vector<std::string> NodeHealth::ProblemsOfOtherShards() const {
  std::vector<std::string> problems;
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  for (const ShardPlacement& shard : state->shards) {
    if (std::ranges::binary_search(shard.replicas, config_.node_id)) continue;
    const Status majority = CheckMajority(shard, [this](NodeId node) { return IsReachable(node); });
    if (!majority) problems.push_back(majority.error().message());
  }
  return problems;
}

std::vector<v1::GroupReport> NodeHealth::Groups() const {
  std::vector<v1::GroupReport> reports;
  for (const auto& [group, driver] : ports_.groups->All()) {
    reports.push_back(ReportOf(driver->GetStatus()));
  }
  return reports;
}

std::vector<v1::MemberReport> NodeHealth::Members() const {
  std::vector<v1::MemberReport> reports;
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  FitnessReports fitness = ports_.fitness->Reports();
  for (const ClusterMember& member : state->members) {
    v1::MemberReport& row = reports.emplace_back();
    row.set_node_id(member.id.value());
    row.set_client_address(member.client_address);
    row.set_internal_address(member.internal_address);
    row.set_admin_address(member.admin_address);
    row.set_zone(member.zone);
    row.set_state(StateOfMember(member, *state));
    row.set_is_self(member.id == config_.node_id);
    row.set_is_connected(IsReachable(member.id));
    if (!row.is_connected()) {
      const std::string why = ports_.transport->LastError(member.id);
      row.set_problem(why.empty() ? "not connected" : "not connected: " + why);
    } else {
      row.set_problem(DescribeImpairment(fitness[member.id]));
    }
  }
  return reports;
}

}  // namespace seshat
