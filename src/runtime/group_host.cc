#include "seshat/runtime/group_host.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <future>

#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/clients/memory_limit.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/config/component_options.h"
#include "seshat/ports/periodic_task.h"
#include "seshat/ports/state_store.h"
#include "seshat/runtime/node_memory.h"
#include "seshat/storage/disk_probe.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

// A transfer ends by itself before that; but not in a node that has failed.
constexpr Duration kHandOverMax = std::chrono::seconds(5);

// Each lane wakes and sends on its own, so more lanes than there are free cores only cost. The I/O,
// transport and log threads need the other cores.
std::size_t DataLaneCount() {
  return std::clamp<std::size_t>(CpuLimit() / 2, 1, 4);
}

Duration StallMax(const NodeConfig& config) {
  return 10 * std::chrono::milliseconds(config.election_timeout_max_ms);
}

GroupDriverOptions DriverOptions(const NodeConfig& config, std::uint64_t seed) {
  GroupDriverOptions options;
  options.core.id = config.node_id;
  options.core.seed = seed;
  options.core.heartbeat_interval = std::chrono::milliseconds(config.heartbeat_ms);
  options.core.aligns_heartbeats = true;
  options.core.election_timeout_min = std::chrono::milliseconds(config.election_timeout_min_ms);
  options.core.election_timeout_max = std::chrono::milliseconds(config.election_timeout_max_ms);
  options.core.stickiness = options.core.election_timeout_min;
  options.core.leases = config.read_mode != ReadMode::kQuorum;
  options.core.cached_bytes_max =
      std::min<std::size_t>(options.core.cached_bytes_max, config.limits.log_memory_bytes_max / 8);
  // The service queues clients' writes at these limits. The driver refuses only far above them: it
  // also takes the nodes' own commands, and counts a write for a moment after its reply.
  constexpr std::uint64_t kHeadroom = 4;
  options.proposals_max = kHeadroom * config.limits.proposals_max;
  options.proposal_bytes_max =
      kHeadroom * std::min(config.limits.proposal_bytes_max, UINT64_MAX / kHeadroom);
  options.core.uncommitted_bytes_max = options.proposal_bytes_max;
  options.read_timeout = std::chrono::milliseconds(config.rpc_timeout_ms);
  options.stall_max = StallMax(config);
  options.log_tail_bytes = config.snapshots.log_tail_bytes;
  options.log_bytes_max = config.limits.log_bytes_max;
  return options;
}

SnapshotPolicy PolicyOf(const SnapshotSettings& settings) {
  SnapshotPolicy policy;
  policy.entries = settings.entries;
  policy.interval = std::chrono::seconds(settings.interval_seconds);
  policy.log_bytes = settings.log_bytes;
  return policy;
}

// Blocked clients, subscribers and tracking clients learn of an entry when their node applies it.
bool MayHaveListeners(const DataGroupInfo& info) {
  return info.waiting_clients.load(std::memory_order_relaxed) > 0 ||
         info.reports_keys.load(std::memory_order_relaxed) || !info.events.empty();
}

void LogUnreadable(NodeId to, GroupId group, const Error& why) {
  Log(LogLevel::kError, "storage", "cannot send a snapshot: its files cannot be read",
      {{"peer", to.value()}, {"why", why.message()}}, {.group = group});
}

void LogSnapshotEvent(const SnapshotEvent& event) {
  const LogScope scope{.group = event.group};
  const LogField from("from", event.from.value());
  const LogField index("index", event.index.value());
  switch (event.kind) {
    case SnapshotEvent::Kind::kFetching:
      return Log(LogLevel::kInfo, "node", "fetching a snapshot", {from, index}, scope);
    case SnapshotEvent::Kind::kInstalled:
      return Log(LogLevel::kInfo, "node", "installed a snapshot", {from, index}, scope);
    case SnapshotEvent::Kind::kFailed:
      return Log(LogLevel::kWarn, "node", "could not fetch a snapshot",
                 {from, index, {"why", event.why}}, scope);
  }
}

// What a driver tells of `group` whenever its leadership or its term has changed.
UniqueFunction<void(bool, Term)> LeadershipLog(GroupId group, const GroupHostPorts& ports) {
  return
      [group, notify = ports.on_leadership, was_leader = false](bool is_leader, Term term) mutable {
        const LogScope scope{.group = group, .term = term};
        if (is_leader) {
          Log(LogLevel::kInfo, "raft", "leads a group", {}, scope);
        } else if (was_leader) {
          Log(LogLevel::kInfo, "raft", "leads a group no more", {}, scope);
        } else {
          Log(LogLevel::kDebug, "raft", "a new term has begun", {}, scope);
        }
        was_leader = is_leader;
        if (notify) notify(group, is_leader, term);
      };
}

void LogSnapshot(const Status& taken, const std::string& name, Duration took) {
  const auto took_ms = static_cast<std::uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(took).count());
  if (taken) {
    Log(LogLevel::kInfo, "node", "took a snapshot", {{"name", name}, {"took_ms", took_ms}});
  } else {
    Log(LogLevel::kWarn, "node", "could not take a snapshot",
        {{"why", taken.error().message()}, {"took_ms", took_ms}});
  }
}

void LogBehind(GroupId group, const Error& why) {
  Log(LogLevel::kWarn, "node", "could not catch up before a snapshot", {{"why", why.message()}},
      {.group = group});
}

}  // namespace

void LogOfShard(LogLevel level, GroupId shard, std::string_view text) {
  Log(level, "node", LogText::ShareableUpToCause(text), {}, {.group = shard});
}

GroupHost::GroupHost(const NodeConfig& config, const GroupHostPorts& ports)
    : config_(config),
      ports_(ports),
      repeater_(control_, std::chrono::milliseconds(config.heartbeat_ms), StallMax(config)) {
  for (std::size_t i = 0, count = 1 + DataLaneCount(); i < count; ++i) {
    raft_lanes_.push_back(std::make_unique<ThreadExecutor>(
        fmt::format("raft-{}", i), *ports_.clock, ThreadPriority::kNormal, TaskBatching::kTurn));
    apply_lanes_.push_back(std::make_unique<ThreadExecutor>(fmt::format("apply-{}", i),
                                                            *ports_.clock, ThreadPriority::kNormal,
                                                            TaskBatching::kCompletions));
  }
  gatherer_ = std::make_shared<ProposalGatherer>(*raft_lanes_.back(), *ports_.clock);
  log_reader_ = std::make_unique<ThreadExecutor>("log-reader", *ports_.clock);
  snapshot_worker_ =
      std::make_unique<ThreadExecutor>("snapshots", *ports_.clock, ThreadPriority::kBackground);
  snapshot_reader_ =
      std::make_unique<ThreadExecutor>("snapshot-read", *ports_.clock, ThreadPriority::kBackground);
  keeper_ = std::make_unique<SnapshotKeeper>(
      PolicyOf(config_.snapshots), SnapshotKeeperPorts{.store = ports_.snapshots,
                                                       .groups = &registry_,
                                                       .clock = ports_.clock,
                                                       .worker = snapshot_worker_.get(),
                                                       .may_take = ports_.may_take_snapshot,
                                                       .on_taken = LogSnapshot,
                                                       .on_behind = LogBehind});
  SnapshotSenderOptions sending;
  sending.node = config_.node_id;
  sending.bytes_per_second_max = config_.snapshots.send_bytes_per_second_max;
  sender_ = std::make_unique<SnapshotSender>(sending,
                                             SnapshotSenderPorts{.store = ports_.snapshots,
                                                                 .worker = snapshot_reader_.get(),
                                                                 .clock = ports_.clock,
                                                                 .metrics = ports_.metrics,
                                                                 .on_unreadable = LogUnreadable});
  keeper_->Start();
  StartFitnessMonitor();
  heartbeats_ = std::make_unique<ThreadExecutor>("heartbeats", *ports_.clock);
  RunPeriodically(*heartbeats_, *ports_.clock, std::chrono::milliseconds(config_.heartbeat_ms),
                  [this] {
                    RepeatHeartbeatsIfBehind();
                    return true;
                  });
}

void GroupHost::RepeatHeartbeatsIfBehind() {
  // The raft threads of an unfit node may be waiting for its disk, and then it must be replaced.
  if (fitness_->impairment() != Impairment::kNone) return;
  const MonotonicTime now = ports_.clock->Now();
  Duration delay{0};
  if (ports_.input_current_until != nullptr) delay = now - ports_.input_current_until->load();
  for (const auto& lane : raft_lanes_) delay = std::max(delay, lane->BusyFor());
  if (4 * delay >= std::chrono::milliseconds(config_.heartbeat_ms)) repeater_.RepeatOverdue(now);
}

void GroupHost::StartFitnessMonitor() {
  SESHAT_CHECK(ports_.disk != nullptr && ports_.links && ports_.is_low_on_space);
  disk_prober_ = std::make_unique<ThreadExecutor>("disk-probe", *ports_.clock);
  const auto probe_disk = [this] {
    if (is_probing_.exchange(true)) return;
    disk_prober_->Post([this] {
      ProbeDisk(config_.data_dir, *ports_.disk);
      is_probing_ = false;
    });
  };
  fitness_ = FitnessMonitor::Start(
      FitnessOptionsOf(config_),
      {.clock = ports_.clock,
       .executor = raft_lanes_.front().get(),
       .transport = ports_.transport,
       .groups = &registry_,
       .disk = ports_.disk,
       .links = ports_.links,
       .is_low_on_space = ports_.is_low_on_space,
       .probe_disk = probe_disk,
       .recorded_lag_ms = [this](GroupId shard) { return clock_lags_.LagMs(shard); },
       .log = [](LogLevel level,
                 std::string_view text) { Log(level, "node", LogText::Shareable(text)); }});
}

GroupHost::~GroupHost() {
  Stop();
}

Status GroupHost::OpenSystemGroup(const std::vector<NodeId>& voters, ClusterStateSource& source,
                                  StateReports::Listener on_odd) {
  cluster_ = &source;
  SESHAT_TRY(CreateIfMissing(kSystemGroup, voters));
  SESHAT_TRY_ASSIGN(auto machine,
                    SystemStateMachine::Open(*ports_.state, source, std::move(on_odd)));
  SESHAT_TRY_ASSIGN(const auto driver, OpenDriver(kSystemGroup, std::move(machine), {}));
  Start(kSystemGroup, driver);
  return {};
}

Result<HostedDataGroup> GroupHost::OpenDataGroup(GroupId group, const ReplicatedLimits& limits) {
  ++data_groups_;
  DataStateMachineOptions options;
  options.group = group;
  options.limits = limits;
  options.large_commands = &large_commands_;
  options.syncs_users = config_.read_mode == ReadMode::kStale;
  options.key_count = &ports_.metrics->GetGauge(
      "storage_num_keys", "Keys, expired ones that are not yet removed included.",
      {{"node_id", std::to_string(config_.node_id.value())},
       {"shard", std::to_string(group.value())}});
  options.garbage_objects = &ports_.metrics->GetGauge(
      "storage_garbage_objects", "Flushed keys and deleted trees that are not yet removed.",
      {{"node_id", std::to_string(config_.node_id.value())},
       {"shard", std::to_string(group.value())}});
  SESHAT_TRY_ASSIGN(auto machine, DataStateMachine::Open(*ports_.state, options));
  HostedDataGroup hosted;
  hosted.info = machine->info();
  std::function<bool()> may_delay_apply;
  if (config_.read_mode != ReadMode::kStale) {
    may_delay_apply = [info = hosted.info] { return !MayHaveListeners(*info); };
  }
  SESHAT_TRY_ASSIGN(hosted.driver,
                    OpenDriver(group, std::move(machine), std::move(may_delay_apply)));
  Start(group, hosted.driver);
  return hosted;
}

void GroupHost::OnClosed(GroupId group) {
  --data_groups_;
  const std::string id = std::to_string(group.value());
  ports_.metrics->Remove("raft_", {"raft_group", "shard_" + id});
  ports_.metrics->Remove("storage_num_keys", {"shard", id});
  ports_.metrics->Remove("storage_garbage_objects", {"shard", id});
}

void GroupHost::Start(GroupId group, const std::shared_ptr<GroupDriver>& driver) {
  driver->OnLeadershipChange(LeadershipLog(group, ports_));
  registry_.Add(group, driver);
  driver->Start();
  keeper_->Introduce(group, *driver);
}

void GroupHost::RecordClockLags() {
  clock_lags_.Record(ports_.log->Groups(), registry_, ports_.clock->WallNow());
}

void GroupHost::HandOverLeadership() {
  std::vector<std::future<void>> transfers;
  for (const auto& [id, driver] : registry_.All()) {
    if (!driver->view().is_leader.load(std::memory_order_acquire)) continue;
    const auto ended = std::make_shared<std::promise<void>>();
    transfers.push_back(ended->get_future());
    const auto done = [ended, group = id](const Status& status) {
      if (status) {
        Log(LogLevel::kInfo, "node", "handed leadership over", {}, {.group = group});
      } else {
        Log(LogLevel::kInfo, "node", "could not hand leadership over",
            {{"reason", status.error().message()}}, {.group = group});
      }
      ended->set_value();
    };
    driver->TransferLeadership(kNoNode, done, TransferReason::kStopping);
  }
  const auto deadline = std::chrono::steady_clock::now() + kHandOverMax;
  for (const std::future<void>& transfer : transfers) transfer.wait_until(deadline);
}

void GroupHost::Stop() {
  // A driver stops on its executors: once those have ended it would wait for ever.
  if (std::exchange(is_stopped_, true)) return;
  heartbeats_->Stop();
  keeper_->Stop();
  for (auto& [group, applier] : appliers_) applier.StopThrottling();
  registry_.StopAll();
  for (const auto& lane : raft_lanes_) lane->Stop();
  for (const auto& lane : apply_lanes_) lane->Stop();
  disk_prober_->Stop();
  log_reader_->Stop();
  snapshot_worker_->Stop();
  snapshot_reader_->Stop();
}

Status GroupHost::CreateIfMissing(GroupId group, const std::vector<NodeId>& voters) {
  if (std::ranges::count(ports_.log->Groups(), group) > 0) return {};
  Configuration configuration;
  configuration.voters = voters;
  return ports_.log->CreateGroup(group, InitialSnapshotRow(configuration, ports_.clock->WallNow()));
}

Result<std::shared_ptr<GroupDriver>> GroupHost::OpenDriver(
    GroupId group, std::unique_ptr<StateMachine> state_machine,
    std::function<bool()> may_delay_apply) {
  const std::size_t lane = group == kSystemGroup ? 0 : 1 + group.value() % (raft_lanes_.size() - 1);
  GroupPorts ports;
  ports.raft = raft_lanes_[lane].get();
  const auto delay = [this, group] { return ports_.write_delay(group); };
  ports.apply =
      &appliers_.try_emplace(group, *apply_lanes_[lane], *ports_.clock, delay).first->second;
  ports.log_reader = log_reader_.get();
  ports.clock = ports_.clock;
  ports.log = ports_.log;
  ports.snapshots = ports_.snapshots;
  ports.snapshot_worker = snapshot_worker_.get();
  ports.on_snapshot = LogSnapshotEvent;
  ports.fitness = fitness_.get();
  ports.transport = ports_.transport;
  ports.control = &control_;
  ports.repeater = &repeater_;
  ports.input_current_until = ports_.input_current_until;
  ports.gatherer = gatherer_;
  if (group != kSystemGroup) {
    ports.retention = ports_.retention;
    ports.sharing_groups = &data_groups_;
    ports.entry_rules = [cluster = cluster_] { return cluster->Get()->Rules(); };
  }
  ports.may_go_quiet = group > kFirstDataGroup;
  ports.may_delay_apply = std::move(may_delay_apply);
  ports.cache_bytes = &ports_.memory->log_cache_bytes();
  ports.fatal = ports_.fatal;
  ports.metrics = ports_.metrics;
  ports.tracer = ports_.tracer;
  return GroupDriver::Open(group, DriverOptions(config_, ports_.rng->Next()), ports,
                           std::move(state_machine));
}

}  // namespace seshat
