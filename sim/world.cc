#include "world.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

#include <fmt/format.h>

#include "quorum_reach.h"
#include "seshat/archive/cut_collector.h"
#include "waiter_drill.h"

namespace seshat {
namespace {

// A majority that is left alone must go on: not one of members that change just then. With shards
// the nodes themselves change the members.
std::vector<Fault> FaultsToSpare(const SimOptions& options) {
  std::vector<Fault> spared = options.without;
  if (options.mode != SimMode::kSafety) spared.push_back(Fault::kChangeMembers);
  return spared;
}

// In millionths.
std::int64_t DrawDrift(Random& random, bool is_at_bound) {
  constexpr std::int64_t kBound = 10'000;
  if (is_at_bound) return random.Chance(1, 2) ? kBound : -kBound;
  return static_cast<std::int64_t>(random.Below(2 * kBound + 1)) - kBound;
}

}  // namespace

SimWorld::GroupChecks::GroupChecks(SimWorld& world, GroupId group,
                                   const std::vector<NodeId>& founders)
    : memberships(founders),
      invariants(group, world.disks_, memberships, world.FailureHandlerOf(group)),
      promises(group, world.machines_, memberships, world.FailureHandlerOf(group)),
      reads(
          world.scheduler_, group, world.nodes_, promises,
          [this] { return invariants.highest_committed(); }, world.FailureHandlerOf(group)) {}

SimWorld::SimWorld(const SimOptions& options)
    : options_(options),
      scheduler_(options.seed, options.prints_trace),
      network_(scheduler_),
      personality_(DrawPersonality(scheduler_, options.seed, FaultsToSpare(options))) {
  network_.OnSend([this](NodeId from, const std::string& payload) { OnSend(from, payload); });
}

SimReport SimWorld::Run() {
  for (SimNode* node : nodes_) node->Start();
  if (options_.ttl_clients > 0) clock_bounds_.Start(nodes_);
  clients_->Start();
  jobs_->Start();
  Begin();
  nemesis_->Start();
  scheduler_.RunUntil(options_.faults_for);
  nemesis_->Stop();
  jobs_->Stop();
  if (!report_.failure) Recover();
  if (!report_.failure) jobs_->CountJobs(options_.recovery_max);
  if (!report_.failure && personality_.drills_waiters) DrillWaiters();
  if (!report_.failure) CheckHistories();
  SimReport report = report_;
  report.trace_hash = scheduler_.trace_hash();
  report.events = scheduler_.events_run();
  report.writes_acknowledged = clients_->writes_acknowledged();
  report.reads_answered = clients_->reads_answered();
  report.not_applied = clients_->not_applied();
  report.outcomes_unknown = clients_->outcomes_unknown();
  report.ttl_operations = clients_->expiry_histories().CountAnswered();
  report.shards.contended = clients_->CountContendedTransactions();
  report.jobs = jobs_->ledger().CountAcknowledged();
  report.jobs_excused = report.failure ? 0 : jobs_->ledger().CountMissing();
  report.simulated = scheduler_.now();
  report.faults = nemesis_->struck();
  for (SimNode* node : nodes_) node->Crash(false);
  scheduler_.Clear();
  return report;
}

void SimWorld::DrillWaiters() {
  if (options_.mode != SimMode::kSafety && options_.mode != SimMode::kShards) return;
  // The last faults may have left timers that restart or resume a node.
  scheduler_.RunUntil(
      std::max(options_.faults_for + std::chrono::seconds(4), network_.drained_at()));
  const GroupId group = GroupsOf({kDrillQueue}).front();
  const MemberLists& members = checks_.at(group).memberships.present();
  std::vector<SimNode*> usable;
  for (SimNode* node : nodes_) {
    if (node->is_serving() && node->cluster()->FindMember(node->id()) != nullptr &&
        (options_.HasShards() || members.Everyone().contains(node->id()))) {
      usable.push_back(node);
    }
  }
  Random& random = scheduler_.random();
  SimNode& absent = *usable[random.Below(usable.size())];
  std::erase(usable, &absent);
  if (absent.Leads(group) || (members.voters.contains(absent.id()) && members.voters.size() < 3))
    return;
  constexpr std::pair<Absence, Fault> kAbsences[] = {{Absence::kKilled, Fault::kCrash},
                                                     {Absence::kRestarted, Fault::kBlink},
                                                     {Absence::kPowerless, Fault::kCrash},
                                                     {Absence::kPaused, Fault::kPause},
                                                     {Absence::kCutOff, Fault::kCutLinks}};
  const auto [absence, fault] = kAbsences[random.Below(std::size(kAbsences))];
  if (absent.cluster()->feature_level < kFeatureLevelKeptReplies) return;
  if (usable.empty() || std::ranges::count(options_.without, fault) > 0) return;
  ++report_.drills;
  WaiterDrill drill(scheduler_, network_, nodes_, absent, *usable[random.Below(usable.size())]);
  if (const auto wrong = drill.Run(absence)) Fail(*wrong);
}

void SimWorld::CheckHistories() {
  LinearizabilityReport history = clients_->CheckHistory();
  report_.is_undecided = history.verdict == LinearizabilityVerdict::kUndecided;
  if (history.verdict == LinearizabilityVerdict::kAnomaly) {
    report_.failure = std::move(history.explanation);
  } else {
    report_.failure = clients_->FindAppendAnomaly();
  }
  if (!report_.failure) report_.failure = clients_->expiry_histories().FindAnomaly();
}

void SimWorld::Populate(std::size_t count, const std::function<void(SimNodeOptions&)>& adjust) {
  for (std::size_t i = 1; i <= count; ++i) {
    const NodeId id(i);
    SimNodeOptions options = DrawNode(id);
    options.nodes = count;
    adjust(options);
    SimNode& node = *owned_nodes_.emplace_back(
        std::make_unique<SimNode>(scheduler_, network_, options, Observer()));
    nodes_.push_back(&node);
    disks_[id] = &node.disk();
    machines_[id] = {.disk = &node.disk(), .clock = &node.clock()};
    node.disk().OnLogWrite([this, id](const LogWrite& write) {
      // A new shard is preloaded before it is watched.
      if (write.install && !checks_.contains(write.group)) return;
      checks_.at(write.group).invariants.OnLogWrite(id, write);
      OnLogWrite(*disks_.at(id), write);
    });
  }
  SimClientOptions clients;
  clients.ttl_clients = options_.ttl_clients;
  clients.patience = personality_.patience;
  clients.replaces_pages = personality_.has_slow_apply;
  clients.spreads_keys = options_.HasShards();
  clients.calls_functions = clients.spreads_keys && options_.seed % 4 == 0;
  clients.contends = clients.spreads_keys && options_.seed % 2 == 1;
  // That mode has writers of its own, and replays each entry many times.
  if (options_.mode == SimMode::kArchive) clients.pause_max *= 10;
  if (!clients.spreads_keys) {
    clients.writes_permille = personality_.writes_permille;
    clients.lulls = personality_.lulls;
  }
  clients_ =
      std::make_unique<SimClients>(scheduler_, nodes_, clock_bounds_, clients, failure_handler());
  jobs_ = std::make_unique<JobClients>(scheduler_, network_, nodes_, OptionsOfJobs(),
                                       failure_handler());
  nemesis_ = std::make_unique<Nemesis>(scheduler_, network_, nodes_, personality_);
  network_.BreakLostCalls(std::chrono::milliseconds(scheduler_.random().Chance(1, 4) ? 3000 : 200));
}

JobClientOptions SimWorld::OptionsOfJobs() {
  JobClientOptions jobs;
  jobs.job_bytes_max = personality_.job_bytes_max;
  jobs.has_bursts = personality_.has_bursts;
  jobs.spreads_keys = options_.HasShards();
  if (options_.mode == SimMode::kArchive) jobs.pause_max *= 4;
  jobs.may_write = [this] { return clients_->AllowsWrite(); };
  jobs.groups_of = [this](const std::vector<std::string>& keys) { return GroupsOf(keys); };
  jobs.reaches_quorum = [this](SimNode& node, GroupId group) {
    return ReachesQuorum(node, group, checks_.at(group).memberships.present(), nodes_, network_);
  };
  return jobs;
}

SimNodeOptions SimWorld::DrawNode(NodeId id) {
  SimNodeOptions node;
  node.id = id;
  node.seed = scheduler_.random().Next();
  node.clock_drift_ppm = DrawDrift(scheduler_.random(), personality_.drifts_at_bound);
  node.clock_at_start =
      MonotonicTime{scheduler_.Between(std::chrono::seconds(1), std::chrono::hours(100))};
  node.append_bytes_max = personality_.append_bytes_max;
  node.inflight_messages_max = personality_.inflight_messages_max;
  node.election_spread = personality_.election_spread;
  node.cached_bytes_max = personality_.cached_bytes_max;
  node.has_slow_apply = personality_.has_slow_apply;
  node.leases = personality_.leases;
  // One may still have in its log what others have cut off.
  const bool keeps_log = scheduler_.random().Chance(1, 3);
  node.snapshots.entries = keeps_log ? UINT64_MAX : personality_.snapshot_entries;
  node.snapshots.interval = personality_.snapshot_interval;
  node.snapshots.check_interval = std::chrono::milliseconds(100);
  node.snapshots.retry_delay = std::chrono::milliseconds(200);
  node.log_tail_bytes = personality_.log_tail_bytes;
  node.snapshot_chunk_bytes = personality_.snapshot_chunk_bytes * personality_.CopyScale();
  node.job_bytes_max = personality_.job_bytes_max;
  node.has_small_limits = personality_.has_bursts;
  node.disk_full_one_in = personality_.disk_full_one_in;
  node.stickiness_min = personality_.stickiness_min;
  node.stickiness_max = personality_.stickiness_max;
  return node;
}

SimWorld::GroupChecks& SimWorld::Watch(GroupId group, const std::vector<NodeId>& founders) {
  return checks_.try_emplace(group, *this, group, founders).first->second;
}

SimNodeObserver SimWorld::Observer() {
  SimNodeObserver observer;
  observer.on_leader = [this](NodeId node, GroupId group, Term term, LogIndex commit) {
    GroupChecks& checks = checks_.at(group);
    checks.invariants.OnLeader(node, term, commit);
    checks.promises.OnLeader(node, term);
    checks.reads.OnLeader(term);
    clock_bounds_.Sample();
    OnLeader();
    nemesis_->OnLeader(node, group);
  };
  observer.on_applied = [this](NodeId node, const AppliedFact& fact) { OnApplied(node, fact); };
  observer.on_resumed = [this] {
    for (auto& [group, checks] : checks_) checks.reads.CheckLeases();
  };
  observer.before_crash = [this] { clock_bounds_.Sample(); };
  observer.on_failure = failure_handler();
  return observer;
}

void SimWorld::OnApplied(NodeId node, const AppliedFact& fact) {
  if (fact.is_installed) ++report_.snapshots_installed;
  scheduler_.Note(fact.is_installed ? "installed" : "applied", node, fact.index.value(),
                  fact.state_digest.value_or(0), fact.group);
  GroupChecks& checks = checks_.at(fact.group);
  const bool is_first = fact.index > checks.invariants.highest_committed();
  checks.invariants.OnApplied(node, fact);
  if (is_first) {
    ++report_.entries_committed;
    OnCommitted(*nodes_[node.value() - 1], fact);
  }
  checks.reads.CheckLeases();
}

void SimWorld::OnSend(NodeId from, const std::string& payload) {
  if (CutCollector::IsItsMessage(payload)) return;
  if (!sent_.ParseFromString(payload)) {
    return Fail(fmt::format("node {} sends what does not decode", from.value()));
  }
  for (const v1::RaftMessage& message : sent_.messages()) {
    const GroupId group(message.group_id());
    checks_.at(group).promises.OnMessage(from, message);
  }
}

void SimWorld::Fail(std::string what) {
  if (report_.failure) return;
  report_.failure =
      fmt::format("at {:.6f} s: {}", static_cast<double>(scheduler_.now().count()) / 1e9, what);
  scheduler_.Note("FAILURE: " + *report_.failure, kNoNode);
  scheduler_.Halt();
}

std::function<void(std::string)> SimWorld::failure_handler() {
  return [this](std::string what) { Fail(std::move(what)); };
}

std::function<void(std::string)> SimWorld::FailureHandlerOf(GroupId group) {
  if (!options_.HasShards()) return failure_handler();
  return [this, group](const std::string& what) {
    Fail(fmt::format("group {}: {}", group.value(), what));
  };
}

}  // namespace seshat
