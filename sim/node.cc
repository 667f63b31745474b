#include "node.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <map>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "archiver.h"
#include "executor.h"
#include "seshat/apply/data_command.h"
#include "seshat/balance/balancer.h"
#include "seshat/base/check.h"
#include "seshat/base/random.h"
#include "seshat/base/try.h"
#include "seshat/cluster/replica_steward.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/raft/control_batcher.h"
#include "seshat/raft/fitness_monitor.h"
#include "seshat/raft/group_preload.h"
#include "seshat/raft/group_registry.h"
#include "seshat/raft/proposal_gatherer.h"
#include "seshat/raft/snapshot_keeper.h"
#include "seshat/raft/snapshot_sender.h"
#include "seshat/replica/data_state_machine.h"
#include "seshat/service/service.h"
#include "seshat/v1/forward.pb.h"
#include "silent_metrics.h"
#include "slow_apply.h"

namespace seshat {
namespace {

// Often one of the ends: what matters is how far two starts lie apart.
Duration DrawStickiness(const SimNodeOptions& node, std::uint64_t seed) {
  Random random(seed);
  if (random.Chance(1, 3)) return node.stickiness_min;
  if (random.Chance(1, 2)) return node.stickiness_max;
  const Duration spread = node.stickiness_max - node.stickiness_min;
  return node.stickiness_min +
         Duration(random.Below(static_cast<std::uint64_t>(spread.count()) + 1));
}

std::size_t ProposalsMax(const SimNodeOptions& node) {
  return node.has_small_limits ? 32 : ServiceOptions().proposals_max;
}

std::size_t ProposalBytesMax(const SimNodeOptions& node) {
  return std::max<std::size_t>(node.founded ? 256 << 10 : 16 << 10, node.job_bytes_max);
}

GroupDriverOptions DriverOptions(const SimNodeOptions& node, std::uint64_t start,
                                 std::uint64_t opened) {
  GroupDriverOptions options;
  options.core.id = node.id;
  options.core.seed = node.seed + start + (opened << 32);
  options.core.election_timeout_max = options.core.election_timeout_min + node.election_spread;
  options.core.leases = node.leases;
  options.core.aligns_heartbeats = node.founded != nullptr;
  options.core.stickiness = DrawStickiness(node, node.seed + start);
  // Small bounds, so that a run of seconds reaches them.
  options.core.append_bytes_max = node.append_bytes_max;
  options.core.inflight_messages_max = node.inflight_messages_max;
  options.core.inflight_bytes_max = 16 << 10;
  // As in a real node, the service queues writes well before the driver would refuse them.
  constexpr std::size_t kHeadroom = 4;
  options.proposals_max = kHeadroom * ProposalsMax(node);
  options.proposal_bytes_max = kHeadroom * ProposalBytesMax(node);
  options.core.uncommitted_bytes_max = options.proposal_bytes_max;
  options.core.cached_bytes_max = node.cached_bytes_max;
  options.outcome_wait = std::chrono::milliseconds(options.core.seed % 2 == 0 ? 300 : 1000);
  options.entry_bytes_max = 256;
  options.apply_bytes_max = 1024;
  options.log_tail_bytes = node.log_tail_bytes;
  options.log_bytes_max = 64 << 10;
  options.snapshot_fetch.call_timeout = std::chrono::milliseconds(500);
  options.snapshot_fetch.give_up_after = std::chrono::seconds(2);
  options.snapshot_fetch.pause_after_failure = std::chrono::milliseconds(200);
  return options;
}

ServiceOptions OptionsOfService(const SimNodeOptions& node, std::uint64_t start) {
  ServiceOptions options;
  options.node = node.id;
  options.first_session = node.id.value() << 32 | start << 8;
  options.seshat_version = "simulated";
  options.run_id = std::string(40, '0');
  // Clients must hear what becomes of a write that its leader did not outlive, before they give up:
  // some while there is no other leader yet, some from the next.
  const bool is_hasty = Random(node.seed - start).Chance(1, 2);
  options.leaderless_wait = std::chrono::milliseconds(is_hasty ? 300 : 2000);
  // Nearly all keys are hot here, and guards would hardly be used.
  options.guard_trial_period = std::chrono::milliseconds(is_hasty ? 5 : 100);
  options.large_bundle_units = 2;
  options.leases = node.leases;
  options.proposals_max = ProposalsMax(node);
  options.proposal_bytes_max = ProposalBytesMax(node);
  if (node.has_small_limits) {
    options.reply_bytes_max = std::max(kDefaultReplyRoom, node.job_bytes_max + 1000);
    options.connection_commands_max = 16;
    options.connection_bytes_max = 32 << 10;
    options.parked_commands_max = 8;
    options.forward_bytes_max = 64 << 10;
  }
  options.move_chunk_bytes = node.move_chunk_bytes;
  options.move_bytes_per_second_max = node.move_bytes_per_second_max;
  options.move_changes_bytes_max = node.move_changes_bytes_max;
  return options;
}

// A shard that the cluster was founded with begins with its slots, as if they had moved there.
void GiveFirstSlots(const ClusterState& founded, GroupId group, SimDisk& disk) {
  const ShardPlacement* const shard = founded.FindShard(group);
  if (shard == nullptr || shard->slots.IsAll() || !disk.CopyRows(group)->empty()) return;
  AppliedState applied;
  applied.shard.foreign = shard->slots.Complement();
  StateBatch batch;
  batch.ops.push_back({std::string(kAppliedRowKey), EncodeAppliedState(applied)});
  disk.Write(group, std::move(batch));
}

}  // namespace

bool IsTransactionQuestion(const std::string& call) {
  constexpr std::uint32_t kKind = 3;  // as in peer_messages.cc
  v1::ForwardRequest request;
  return request.ParseFromString(call) && request.kind() == kKind;
}

ClusterMember SimulatedMember(NodeId id) {
  ClusterMember member;
  member.id = id;
  member.store_id = fmt::format("{:016}", id.value());
  member.feature_level_max = kFeatureLevelMax;
  member.client_address = fmt::format("10.0.0.{}:6379", id.value());
  return member;
}

ClusterState FoundedCluster(std::size_t nodes) {
  std::vector<ClusterMember> members;
  for (std::uint64_t id = 1; id <= nodes; ++id) members.push_back(SimulatedMember(NodeId(id)));
  return InitialClusterState(std::string(16, 'c'), std::move(members), {});
}

// What dies with the process.
// Threads: owned by the simulation's thread.
class SimNode::Process {
 public:
  explicit Process(SimNode& node)
      : raft_(node.scheduler_, node.clock_),
        apply_(node.scheduler_, node.clock_),
        log_reader_(node.scheduler_, node.clock_),
        io_(node.scheduler_, node.clock_),
        reads_(node.scheduler_, node.clock_),
        background_(node.scheduler_, node.clock_),
        snapshot_worker_(node.scheduler_, node.clock_),
        slow_apply_(node.scheduler_, node.disk_, apply_),
        transport_(node.network_, node.id(), io_),
        control_(transport_),
        gatherer_(std::make_shared<ProposalGatherer>(raft_, node.clock_)) {
    if (node.options_.archive == nullptr) return;
    archive_.emplace(node.scheduler_, node.clock_, node.disk_, *node.options_.archive);
  }
  ~Process();

  // Errors: it does not start from the node's disk.
  Status Start(SimNode& node);

  void SetPaused(bool is_paused) {
    for (SimExecutor* executor : Executors()) executor->SetPaused(is_paused);
  }
  void OpenConnection(const std::shared_ptr<SimConnection>& connection) {
    std::erase_if(connections_, [](const auto& weak) { return weak.expired(); });
    connections_.push_back(connection);
    connection->Open(*service_, io_);
  }

  SimExecutor& io() { return io_; }
  GroupDriver* FindDriver(GroupId group) {
    const auto driver = drivers_.find(group);
    return driver == drivers_.end() ? nullptr : driver->second.get();
  }
  const ClusterStateSource& cluster() const { return cluster_; }
  void OnCall(NodeId from, CallKind kind, std::string request, SimNetwork::Replier reply);
  Status OnMessage(NodeId from, const std::string& payload);
  void SendBeacons(SimNode& node) {
    node.network_.SendBeacon(node.id());
    io_.PostAt(node.clock_.Now() + kBeaconInterval, [this, &node] { SendBeacons(node); });
  }
  void PublishFixedCluster(const SimNodeOptions& options) {
    ClusterState state = FoundedCluster(options.nodes);
    state.feature_level = options.feature_level;
    cluster_.Publish(std::move(state));
  }
  void StopBalancing() { balancer_.reset(); }
  void StopPlacing() { steward_.reset(); }
  GroupRegistry& registry() { return registry_; }
  Archiver& archiver() { return archive_->archiver(); }
  Service& service() { return *service_; }
  SnapshotKeeper& keeper() { return *keeper_; }

 private:
  std::vector<SimExecutor*> Executors() {
    std::vector all = {&raft_,  &apply_,      &log_reader_,     &io_,
                       &reads_, &background_, &snapshot_worker_};
    if (archive_) std::ranges::copy(archive_->Executors(), std::back_inserter(all));
    return all;
  }
  void OnPreloadCall(std::string request, SimNetwork::Replier reply);
  void PrepareSnapshots(SimNode& node);
  void StartFitnessMonitor(SimNode& node);
  // The driver is registered, and not started yet.
  Result<std::shared_ptr<GroupDriver>> OpenDriver(SimNode& node, GroupId group,
                                                  std::unique_ptr<StateMachine> machine);
  Result<HostedDataGroup> OpenDataGroup(SimNode& node, GroupId group);
  void StartDriver(GroupId group);
  Status StartOnlyGroup(SimNode& node);
  Status StartSystemGroup(SimNode& node);
  void PlaceReplicas(SimNode& node);
  void StartBalancer(SimNode& node, const BalanceOptions& options);
  GroupPorts PortsOfDriver(SimNode& node, GroupId group);
  ServicePorts PortsOfService(SimNode& node);

  SimExecutor raft_;
  SimExecutor apply_;
  SimExecutor log_reader_;
  SimExecutor io_;
  SimExecutor reads_;
  SimExecutor background_;
  SimExecutor snapshot_worker_;
  SlowApply slow_apply_;
  SilentMetrics metrics_;
  SimTransport transport_;
  ControlBatcher control_;
  std::shared_ptr<ProposalGatherer> gatherer_;
  ClusterStateSource cluster_;
  std::shared_ptr<FitnessMonitor> fitness_;
  std::optional<SimArchiver> archive_;
  // Behind the driver, which hands it what was in flight when it dies.
  std::unique_ptr<Service> service_;
  GroupRegistry registry_;
  std::map<GroupId, std::shared_ptr<GroupDriver>> drivers_;
  std::vector<std::shared_ptr<GroupDriver>> closed_;  // the service may still refer to them
  std::uint64_t opened_ = 0;                          // drivers so far
  std::unique_ptr<ReplicaSteward> steward_;
  std::shared_ptr<Balancer> balancer_;
  std::unique_ptr<SnapshotSender> sender_;
  std::unique_ptr<SnapshotKeeper> keeper_;
  std::vector<std::weak_ptr<SimConnection>> connections_;
};

SimNode::Process::~Process() {
  // Death: what waits in the queues is gone before anything else is, as no task may run any more.
  for (SimExecutor* executor : Executors()) executor->Die();
  if (service_ != nullptr) service_->DropQueuedWrites();
  for (const auto& weak : connections_) {
    if (const auto connection = weak.lock()) connection->Break();
  }
}

GroupPorts SimNode::Process::PortsOfDriver(SimNode& node, GroupId group) {
  GroupPorts ports;
  if (group != kSystemGroup) ports.may_delay_apply = [] { return true; };
  ports.may_go_quiet = group != kSystemGroup;
  ports.control = &control_;
  ports.fitness = fitness_.get();
  ports.gatherer = gatherer_;
  if (group != kSystemGroup) ports.entry_rules = [this] { return cluster_.Get()->Rules(); };
  if (group != kSystemGroup && archive_) ports.retention = &archive_->retention();
  ports.raft = &raft_;
  ports.apply = &apply_;
  ports.log_reader = &log_reader_;
  ports.clock = &node.clock_;
  ports.log = &node.disk_;
  ports.snapshots = &node.snapshots_;
  ports.snapshot_worker = &snapshot_worker_;
  ports.transport = &transport_;
  ports.fatal = &node;
  return ports;
}

ServicePorts SimNode::Process::PortsOfService(SimNode& node) {
  ServicePorts ports;
  ports.clock = &node.clock_;
  ports.store = &node.disk_;
  if (node.options_.has_slow_apply) ports.store = &slow_apply_;
  ports.transport = &transport_;
  ports.metrics = &metrics_;
  ports.groups = &registry_;
  ports.cluster = &cluster_;
  ports.fatal = &node;
  ports.read_pool = {&reads_};
  ports.background = &background_;
  ports.scripts = &background_;
  ports.bulk = &reads_;
  if (archive_) {
    ports.delays_hand_over = [this](GroupId shard) { return archiver().DelaysHandOver(shard); };
  }
  ports.preload_here = std::bind_front(&Process::OnPreloadCall, this);
  ports.log_of_shards = [&node](LogLevel, GroupId group, std::string_view text) {
    node.scheduler_.Note(text, node.id(), 0, 0, group);
  };
  return ports;
}

Status SimNode::Process::Start(SimNode& node) {
  if (!node.options_.founded) PublishFixedCluster(node.options_);
  service_ = std::make_unique<Service>(OptionsOfService(node.options_, node.starts_),
                                       PortsOfService(node));
  PrepareSnapshots(node);
  StartFitnessMonitor(node);
  if (archive_) {
    archive_->Start(node.id(),
                    {.executor = &raft_,
                     .transport = &transport_,
                     .groups = &registry_,
                     .cluster = &cluster_,
                     .metrics = &metrics_},
                    *service_);
  }
  SESHAT_TRY(node.options_.founded ? StartSystemGroup(node) : StartOnlyGroup(node));
  keeper_->Start();
  if (node.options_.balance) StartBalancer(node, *node.options_.balance);
  return {};
}

Result<std::shared_ptr<GroupDriver>> SimNode::Process::OpenDriver(
    SimNode& node, GroupId group, std::unique_ptr<StateMachine> machine) {
  auto observed = std::make_unique<ObservedMachine>(
      std::move(machine), node.disk_, group,
      [&node](const AppliedFact& fact) { node.observer_.on_applied(node.id(), fact); });
  SESHAT_TRY_ASSIGN(std::shared_ptr<GroupDriver> driver,
                    GroupDriver::Open(group, DriverOptions(node.options_, node.starts_, opened_++),
                                      PortsOfDriver(node, group), std::move(observed)));
  driver->OnLeadershipChange(
      [this, &node, group, view = &driver->view()](bool is_leader, Term term) {
        node.scheduler_.Note(is_leader ? "leads in term" : "follows in term", node.id(),
                             term.value(), 0, group);
        if (node.options_.has_slow_apply) slow_apply_.OnLeadershipChange();
        if (is_leader)
          node.observer_.on_leader(node.id(), group, term, LogIndex(view->commit.load()));
      });
  drivers_[group] = driver;
  // Others do not own it: calls that are in flight at death would keep it alive.
  std::shared_ptr<GroupDriver> lent(driver.get(), [](GroupDriver*) {});
  registry_.Add(group, lent);
  return lent;
}

Result<HostedDataGroup> SimNode::Process::OpenDataGroup(SimNode& node, GroupId group) {
  DataStateMachineOptions options;
  options.group = group;
  options.limits = cluster_.Get()->limits;
  if (archive_ && node.options_.archive->splits_entries) options.batch_bytes_max = 1;
  SESHAT_TRY_ASSIGN(auto machine, DataStateMachine::Open(node.disk_, options));
  HostedDataGroup hosted{.info = machine->info()};
  SESHAT_TRY_ASSIGN(hosted.driver, OpenDriver(node, group, std::move(machine)));
  return hosted;
}

void SimNode::Process::StartDriver(GroupId group) {
  drivers_.at(group)->Start();
  keeper_->Introduce(group, *drivers_.at(group));
}

Status SimNode::Process::StartOnlyGroup(SimNode& node) {
  SESHAT_TRY_ASSIGN(const HostedDataGroup hosted, OpenDataGroup(node, kSimGroup));
  service_->AddDataGroup(kSimGroup, hosted.driver, hosted.info);
  StartDriver(kSimGroup);
  return {};
}

Status SimNode::Process::StartSystemGroup(SimNode& node) {
  // Invariants compares the replicas at every entry.
  SESHAT_TRY_ASSIGN(auto machine,
                    SystemStateMachine::Open(node.disk_, cluster_, [](const auto&...) {}));
  SESHAT_TRY(OpenDriver(node, kSystemGroup, std::move(machine)));
  StartDriver(kSystemGroup);
  ReplicaStewardPorts ports{.clock = &node.clock_,
                            .executor = &background_,
                            .log = &node.disk_,
                            .groups = &registry_,
                            .cluster = &cluster_,
                            .service = service_.get(),
                            .snapshots = &node.snapshots_,
                            .snapshot_worker = &snapshot_worker_};
  ports.open = [this, &node](GroupId group, const ReplicatedLimits&) {
    GiveFirstSlots(*node.options_.founded, group, node.disk_);
    Result<HostedDataGroup> hosted = OpenDataGroup(node, group);
    if (hosted) StartDriver(group);
    return hosted;
  };
  ports.on_closed = [this](GroupId group) { closed_.push_back(drivers_.extract(group).mapped()); };
  ports.log_of_shards = PortsOfService(node).log_of_shards;
  steward_ = std::make_unique<ReplicaSteward>(
      ReplicaStewardOptions{.node = node.id(),
                            .drop_delay = std::chrono::milliseconds(200),
                            .voter_silence_max = std::chrono::seconds(2)},
      std::move(ports));
  background_.Post([this, &node] { PlaceReplicas(node); });
  return {};
}

void SimNode::Process::PlaceReplicas(SimNode& node) {
  if (!steward_) return;
  if (const Status placed = steward_->Round(); !placed) return node.StopNode(placed.error());
  if (steward_->MayStopForRemoval()) service_->ReleaseBlockedClients();
  background_.PostAt(node.clock_.Now() + std::chrono::milliseconds(50),
                     [this, &node] { PlaceReplicas(node); });
}

void SimNode::Process::StartBalancer(SimNode& node, const BalanceOptions& options) {
  BalancerPorts ports{.clock = &node.clock_,
                      .executor = &background_,
                      .transport = &transport_,
                      .groups = &registry_,
                      .cluster = &cluster_,
                      .service = service_.get(),
                      .metrics = &metrics_,
                      .fitness = fitness_.get()};
  ports.log = [&node](GroupId group, std::string_view step) {
    node.scheduler_.Note(step, node.id(), 0, 0, group);
  };
  if (archive_) {
    ports.delays_removal = [this](GroupId shard) { return archiver().DelaysRemoval(shard); };
  }
  balancer_ = Balancer::Start(node.id(), options, std::move(ports));
}

void SimNode::Process::StartFitnessMonitor(SimNode& node) {
  FitnessOptions options = node.options_.fitness;
  options.node = node.id();
  const auto links = [this, &node] {
    std::map<NodeId, PeerLink> peers;
    const std::shared_ptr<const ClusterState> state = cluster_.Get();
    for (const ClusterMember& member : state->members) peers[member.id] = {};
    peers.erase(node.id());
    return peers;
  };
  fitness_ = FitnessMonitor::Start(options, {.clock = &node.clock_,
                                             .executor = &raft_,
                                             .transport = &transport_,
                                             .groups = &registry_,
                                             .disk = &node.disk_.StartMeter(node.clock_),
                                             .links = links,
                                             .log = [&node](LogLevel, std::string_view text) {
                                               node.scheduler_.Note(text, node.id());
                                             }});
}

Status SimNode::Process::OnMessage(NodeId from, const std::string& payload) {
  if (FitnessMonitor::IsReport(payload)) return fitness_->OnReport(from, payload);
  if (CutCollector::IsItsMessage(payload)) return archive_->OnCutMessage(from, payload);
  return registry_.Dispatch(from, payload);
}

void SimNode::Process::OnCall(NodeId from, CallKind kind, std::string request,
                              SimNetwork::Replier reply) {
  if (kind == CallKind::kSnapshot && IsPreloadRequest(request)) {
    OnPreloadCall(std::move(request), std::move(reply));
  } else if (kind == CallKind::kSnapshot) {
    sender_->OnCall(from, std::move(request), std::move(reply));
  } else if (Archiver::IsItsCall(request)) {
    archiver().OnCall(std::move(request), std::move(reply));
  } else if (!Balancer::IsItsCall(request)) {
    service_->OnCall(from, std::move(request), std::move(reply));
  } else if (balancer_) {
    balancer_->OnCall(from, request, std::move(reply));
  }
}

void SimNode::Process::OnPreloadCall(std::string request, SimNetwork::Replier reply) {
  background_.Post([this, request = std::move(request), reply = std::move(reply)]() mutable {
    if (steward_) steward_->OnPreloadCall(std::move(request), std::move(reply));
  });
}

void SimNode::Process::PrepareSnapshots(SimNode& node) {
  SnapshotSenderOptions sending;
  sending.node = node.id();
  sending.chunk_bytes = node.options_.snapshot_chunk_bytes;
  sending.held_open = std::chrono::seconds(2);
  sender_ = std::make_unique<SnapshotSender>(
      sending, SnapshotSenderPorts{
                   .store = &node.snapshots_, .worker = &snapshot_worker_, .clock = &node.clock_});
  SnapshotKeeperPorts keeping;
  keeping.store = &node.snapshots_;
  keeping.groups = &registry_;
  keeping.clock = &node.clock_;
  keeping.worker = &snapshot_worker_;
  keeping.on_taken = [&node](const Status& taken, const std::string& name, Duration) {
    node.scheduler_.Note(taken ? "kept " + name : taken.error().message(), node.id());
  };
  keeper_ = std::make_unique<SnapshotKeeper>(node.options_.snapshots, keeping);
}

SimNode::SimNode(SimScheduler& scheduler, SimNetwork& network, SimNodeOptions options,
                 SimNodeObserver observer)
    : scheduler_(scheduler),
      network_(network),
      options_(std::move(options)),
      observer_(std::move(observer)),
      clock_(scheduler, options_.clock_at_start, options_.clock_drift_ppm),
      disk_(scheduler, options_.id),
      snapshots_(scheduler, disk_) {
  const Status created =
      disk_.CreateGroup(options_.founded ? kSystemGroup : kSimGroup,
                        InitialSnapshotRow(options_.configuration, clock_.WallNow()));
  SESHAT_CHECK(created.has_value());
  if (options_.founded) {
    StateBatch founding;
    founding.ops = ClusterRows(*options_.founded);
    disk_.Write(kSystemGroup, std::move(founding));
    disk_.Crash(false);  // makes it durable
  }
  snapshots_.SetFullOneIn(options_.disk_full_one_in);
}

void SimNode::TakeSnapshot() {
  if (is_running()) process_->keeper().TakeNow([](const Status&) {});
}

void SimNode::StopBalancing() {
  options_.balance.reset();
  if (is_running()) process_->StopBalancing();
}

void SimNode::RaiseFeatureLevel() {
  options_.feature_level = kFeatureLevelMax;
  if (!is_running()) return;
  process_->io().Post([this] { process_->PublishFixedCluster(options_); });
}

void SimNode::Retire() {
  is_retired_ = true;
  Crash(false);
}

SimNode::~SimNode() = default;

void SimNode::Start() {
  SESHAT_CHECK(!is_running());
  if (is_retired_) return;
  ++starts_;
  scheduler_.Note("start", id(), starts_);
  process_ = std::make_unique<Process>(*this);
  is_paused_ = false;
  is_stopping_ = false;
  if (const Status started = process_->Start(*this); !started) {
    return observer_.on_failure(fmt::format("node {} does not start from its own disk: {}",
                                            id().value(), started.error().message()));
  }
  // The process's own threads take what arrives: when it is frozen, the kernel keeps the bytes.
  Process* const process = process_.get();
  SimNetwork::Receiver receiver;
  receiver.on_message = [this, process](NodeId from, const std::string& payload) {
    process->io().Post([this, process, from, payload] {
      const Status status = process->OnMessage(from, payload);
      if (!status) observer_.on_failure("a message does not decode: " + status.error().message());
    });
  };
  receiver.on_call = std::bind_front(&SimNode::OnCall, this);
  network_.Attach(id(), std::move(receiver));
  process->SendBeacons(*this);
}

Duration SimNode::leader_wait() const {
  return OptionsOfService(options_, starts_).leaderless_wait;
}

void SimNode::OnCall(NodeId from, CallKind kind, std::string request, SimNetwork::Replier reply) {
  Random& random = scheduler_.random();
  const auto has = [&](std::string_view command) {
    return kind == CallKind::kForward && request.contains(command);
  };
  Duration delay{0};
  if (options_.step_delay_max > Duration(0) && has(kShardStep)) {
    delay = scheduler_.Between(Duration(0), options_.step_delay_max);
  }
  if (options_.lag_max > Duration(0) && kind == CallKind::kForward) {
    if (IsTransactionQuestion(request) && random.Chance(1, 2)) return;
    // Only every other node's fetches, so that reads can be slow while the coordinator is not.
    const bool is_slow_reader = from.value() % 2 == 0;
    if (has(kFetch) ? is_slow_reader && random.Chance(3, 4)
                    : has(kShardStep) && random.Chance(1, 64)) {
      const Duration lag = scheduler_.Between(Duration(0), options_.lag_max);
      if (random.Chance(1, 4)) {
        delay += lag;
      } else {
        reply = [this, lag, send = std::move(reply)](std::string bytes) mutable {
          scheduler_.After(lag, [send = std::move(send), bytes = std::move(bytes)]() mutable {
            send(std::move(bytes));
          });
        };
      }
    }
  }
  auto handle = [process = process_.get(), from, kind, request = std::move(request),
                 reply = std::move(reply)]() mutable {
    process->OnCall(from, kind, std::move(request), std::move(reply));
  };
  if (delay == Duration(0)) return process_->io().Post(std::move(handle));
  process_->io().PostAt(clock_.Now() + delay, std::move(handle));
}

void SimNode::Crash(bool loses_unsynced) {
  if (!is_running()) return;
  scheduler_.Note(loses_unsynced ? "power failure" : "killed", id());
  if (observer_.before_crash) observer_.before_crash();
  network_.Detach(id());
  if (!loses_unsynced) network_.CloseLinks(id());
  process_.reset();
  is_paused_ = false;
  disk_.Crash(loses_unsynced);
}

void SimNode::StopGracefully() {
  if (!is_running()) return;
  scheduler_.Note("stops", id());
  is_stopping_ = true;
  network_.Detach(id());
  process_->service().StopAccepting();
  process_->StopPlacing();
  const auto groups = process_->registry().All();
  const auto running = std::make_shared<std::size_t>(groups.size());
  for (const auto& [group, its_driver] : groups) {
    its_driver->BeginStop([this, running, start = starts_] {
      if (--*running > 0) return;
      scheduler_.After(Duration(0), [this, start] {
        if (starts_ == start) Crash(false);
      });
    });
  }
}

void SimNode::SetPaused(bool is_paused) {
  if (!is_running() || is_paused == is_paused_) return;
  scheduler_.Note(is_paused ? "paused" : "resumed", id());
  is_paused_ = is_paused;
  process_->SetPaused(is_paused);
  disk_.SetPaused(is_paused);
  if (!is_paused) observer_.on_resumed();
}

GroupDriver& SimNode::driver() {
  GroupDriver* const found = FindDriver(kSimGroup);
  SESHAT_CHECK(found != nullptr);
  return *found;
}

GroupDriver* SimNode::FindDriver(GroupId group) {
  return is_running() ? process_->FindDriver(group) : nullptr;
}

bool SimNode::Leads(GroupId group) {
  const GroupDriver* const found = FindDriver(group);
  return found != nullptr && found->view().is_leader.load();
}

bool SimNode::TakesWrites(GroupId group) {
  return Leads(group) && !FindDriver(group)->view().is_handing_over.load();
}

const Archiver& SimNode::archiver() {
  return process_->archiver();
}

Service& SimNode::service() {
  return process_->service();
}

std::shared_ptr<const ClusterState> SimNode::cluster() const {
  return process_->cluster().Get();
}

std::shared_ptr<SimConnection> SimNode::Connect(ConnectionListener listener) {
  if (!is_running() || cluster()->FindMember(id()) == nullptr) return nullptr;
  auto connection = std::make_shared<SimConnection>(scheduler_, std::move(listener));
  process_->OpenConnection(connection);
  return connection;
}

void SimNode::StopNode(const Error& why) {
  observer_.on_failure(fmt::format("node {} stops itself: {}", id().value(), why.message()));
}

}  // namespace seshat
