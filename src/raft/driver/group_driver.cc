// The driver's cycle, which passes events to the core and the core's output to the driver's parts.
//
// Work enters through one inbox. Whoever fills it schedules one Cycle() on the raft executor at the
// end of its turn. The cycle takes everything that has arrived: the more load, the larger the
// batches. When the executor is idle, the cycle runs on the thread that brought the work.
#include "seshat/raft/group_driver.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "driver/clock_lead.h"
#include "driver/proposer.h"
#include "driver/ready_writer.h"
#include "driver/role_changes.h"
#include "driver/snapshot_installer.h"
#include "driver/waits.h"
#include "seshat/base/mutex.h"
#include "seshat/base/try.h"
#include "seshat/ports/completion_batch.h"
#include "seshat/ports/turn.h"
#include "seshat/raft/fitness_monitor.h"
#include "seshat/raft/heartbeat_repeater.h"

namespace seshat {
namespace {

constexpr Duration kStatusInterval = std::chrono::milliseconds(100);
constexpr Duration kIdleStatusInterval = std::chrono::milliseconds(750);
constexpr MonotonicTime kLongAgo{Duration::min()};

std::unexpected<Error> GroupNotRunning() {
  return MakeError(ErrorCode::kUnavailable, "the group does not run on this node");
}

// On a leader: a quorum answers. On other nodes: a leader is known.
bool IsQuorumInContact(const CoreStatus& status) {
  if (status.role != Role::kLeader) return status.leader != kNoNode;
  return status.configuration.HasQuorum([&](NodeId node) {
    const auto follower = std::ranges::find(status.followers, node, &FollowerStatus::id);
    return node == status.id || (follower != status.followers.end() && follower->recently_active);
  });
}

}  // namespace

// Threads: the overrides are as in GroupDriver. The rest runs on the raft executor.
class GroupDriverImpl final : public GroupDriver,
                              public std::enable_shared_from_this<GroupDriverImpl> {
 public:
  GroupDriverImpl(GroupId group, const GroupDriverOptions& options, const GroupPorts& ports,
                  std::unique_ptr<StateMachine> state_machine, LoadedGroup loaded);

  void Start() override;
  void BeginStop(UniqueFunction<void()> done) override;
  void OnMessages(std::vector<Message> messages) override;
  void Propose(std::vector<Proposal> proposals) override { proposer_.Submit(std::move(proposals)); }
  void RequestRead(UniqueFunction<void(Result<ReadPermit>)> done) override {
    reads_.RequestRead(std::move(done));
  }
  bool TryLeaseRead(ReadPermit& permit) const override { return reads_.TryLeaseRead(permit); }
  void WhenAppliedPast(LogIndex index, UniqueFunction<void()> done) override {
    applier_.WhenAppliedPast(index, std::move(done));
  }
  void WhenReplicated(LogIndex index, std::size_t wanted, MonotonicTime until,
                      UniqueFunction<void(Result<std::size_t>)> done) override {
    replication_waits_.Submit(group_, {index, wanted, until, std::move(done)});
  }
  void HoldLog(Duration timeout, UniqueFunction<void(std::optional<HeldLog>)> done) override {
    GroupEvents::Hold hold{timeout, std::move(done)};
    if (!group_.inbox.Push(&GroupEvents::holds, hold)) hold.done({});
  }
  void Campaign() override {
    group_.inbox.Enqueue(Urgency::kBatched, [](GroupEvents& events) { events.campaigns = true; });
  }
  void AnnounceCommit() override {
    group_.inbox.Enqueue(Urgency::kBatched,
                         [](GroupEvents& events) { events.announces_commit = true; });
  }
  void Wake() override {
    group_.inbox.Enqueue(Urgency::kBatched, [](GroupEvents& events) { events.wakes = true; });
  }
  void TransferLeadership(NodeId to, UniqueFunction<void(Status)> done,
                          TransferReason reason) override {
    GroupEvents::Transfer transfer{to, std::move(done), reason};
    if (!group_.inbox.Push(&GroupEvents::transfers, transfer)) transfer.done(GroupNotRunning());
  }
  void ChangeMembers(std::vector<NodeId> voters, std::vector<NodeId> learners,
                     UniqueFunction<void(Status)> done) override {
    GroupEvents::MemberChange change{{}, std::move(done)};
    change.target.voters = std::move(voters);
    change.target.learners = std::move(learners);
    if (!group_.inbox.Push(&GroupEvents::member_changes, change)) change.done(GroupNotRunning());
  }
  Result<StateFacts> Describe(const StateView& view) const override {
    return applier_.state_machine().Describe(view);
  }
  void DescribeAt(LogIndex index,
                  UniqueFunction<void(std::optional<SnapshotDescriptor>)> done) override {
    GroupEvents::Describe request{index, std::move(done)};
    if (!group_.inbox.Push(&GroupEvents::describes, request, Urgency::kBatched)) request.done({});
  }
  void OnSnapshotKept(SnapshotDescriptor snapshot) override {
    group_.inbox.Enqueue(Urgency::kBatched,
                         [&](GroupEvents& events) { events.kept = std::move(snapshot); });
  }
  LogIndex AppliedAtOpen() const override { return applied_at_open_; }
  UnixMillis CurrentStamp() const override { return group_.time.AtLeast(group_.Now()); }
  bool KnowsTime() const override { return group_.time.Current(group_.Now()).value != 0; }
  const GroupView& view() const override { return group_.view; }
  GroupStatus GetStatus() const override {
    const MutexLock lock(status_mutex_);
    return status_;
  }
  void OnLeadershipChange(UniqueFunction<void(bool, Term)> listener) override {
    leadership_listener_ = std::move(listener);
  }

 private:
  using Urgency = GroupInbox::Urgency;

  void ScheduleCycle(Urgency urgency);  // any thread
  void Cycle();
  void Tick(MonotonicTime now, MonotonicTime heard_until);
  void FollowFitness();
  void HandleCompletions(GroupEvents& events, MonotonicTime now);
  void Step(Message& message, MonotonicTime now);
  void HandleRequests(GroupEvents& events, MonotonicTime now);
  void AddWaits(GroupEvents& events);
  void HandleReadys(MonotonicTime now);
  void FetchForFollower(const FetchRequest& fetch);
  std::optional<std::int64_t> SteerTime(const Configuration& configuration, MonotonicTime now);
  void PublishView(MonotonicTime now);
  void PublishStatus(bool has_news, MonotonicTime now);
  MonotonicTime NextDeadline() const;
  void ArmTimer();
  void Halt();

  const LogIndex applied_at_open_;
  GroupContext group_;
  Core& core_ = group_.core;
  ClockLead clock_lead_{group_.options.core.stickiness};

  // The parts. Each uses only those above it.
  ProposalBudget budget_{group_.options.proposals_max, group_.options.proposal_bytes_max,
                         group_.ports.gatherer.get()};
  ProposalsInFlight in_flight_{budget_, group_.options.outcome_wait};
  ReadQueue reads_{group_};
  ReplicationWaits replication_waits_;
  PeerOutbox outbox_{group_, in_flight_};
  Proposer proposer_{group_, budget_, in_flight_};
  EntryApplier applier_;
  ReadyWriter writer_;
  SnapshotInstaller installer_{group_, applier_};
  MemberChanger members_{core_};
  LeaderTransfer transfer_{group_};

  bool is_halted_ = false;
  MonotonicTime timer_at_ = kNever;
  MonotonicTime tick_not_before_;  // a timeout that waits for unread messages is checked again then
  UniqueFunction<void(bool, Term)> leadership_listener_;
  // See GroupStatus.
  LogIndex known_commit_ = core_.commit_index();
  LogIndex commit_at_start_;
  MonotonicTime status_at_ = kLongAgo;  // when it was last published
  MonotonicTime status_due_ = kNever;   // it may have changed since

  mutable Mutex status_mutex_;
  GroupStatus status_ SESHAT_GUARDED_BY(status_mutex_);
};

Result<std::shared_ptr<GroupDriver>> GroupDriver::Open(
    GroupId group, const GroupDriverOptions& options, const GroupPorts& ports,
    std::unique_ptr<StateMachine> state_machine) {
  SESHAT_TRY(ValidateCoreOptions(options.core));
  SESHAT_TRY_ASSIGN(LoadedGroup loaded,
                    LoadGroup(group, *ports.log, state_machine->AppliedIndex()));
  GroupPorts completed = ports;
  if (ports.gatherer == nullptr) {
    completed.gatherer = std::make_shared<ProposalGatherer>(*ports.raft, *ports.clock);
  }
  return std::make_shared<GroupDriverImpl>(group, options, completed, std::move(state_machine),
                                           std::move(loaded));
}

GroupDriverImpl::GroupDriverImpl(GroupId group, const GroupDriverOptions& options,
                                 const GroupPorts& ports,
                                 std::unique_ptr<StateMachine> state_machine, LoadedGroup loaded)
    : applied_at_open_(loaded.restored.applied),
      group_{.id = group,
             .options = options,
             .ports = ports,
             .time = GroupTime(state_machine->GroupClock(), ports.clock->Now(),
                               state_machine->ClockOffsetMs()),
             .core = Core(options.core, loaded.restored, ports.clock->Now()),
             .inbox = GroupInbox([this](Urgency urgency) { ScheduleCycle(urgency); })},
      applier_(group_, in_flight_, std::move(state_machine), applied_at_open_),
      writer_(group_, loaded, outbox_, in_flight_, applier_) {
  if (ports.metrics != nullptr) {
    group_.gauges = std::make_unique<DriverGauges>(*ports.metrics, options.core.id, group);
  }
  group_.view.applied.store(applied_at_open_.value());
  group_.view.commit.store(core_.commit_index().value());
  group_.view.term.store(core_.term().value());
  status_.group = group;
  status_.core = core_.GetStatus();
  status_.applied_index = applied_at_open_;
  status_.log_size_bytes = writer_.log_bytes();
  status_.known_commit = known_commit_;
}

void GroupDriverImpl::Start() {
  if (!group_.driver.expired()) return;  // started before
  group_.driver = weak_from_this();
  if (!group_.inbox.Open()) return;
  applier_.AcceptWaiters(true);
  group_.inbox.Enqueue(Urgency::kNow, [](GroupEvents&) {});
}

void GroupDriver::Stop() {
  Mutex mutex;
  CondVar stopped;
  bool is_stopped = false;
  BeginStop([&] {
    MutexLock lock(mutex);
    is_stopped = true;
    stopped.NotifyAll();  // under the lock: the waiter may not return before this is done with it
  });
  MutexLock lock(mutex);
  while (!is_stopped) stopped.Wait(mutex);
}

void GroupDriverImpl::BeginStop(UniqueFunction<void()> done) {
  group_.inbox.Close();
  applier_.AcceptWaiters(false);
  // From one executor to the next: each has run all tasks of this driver when its turn comes.
  group_.ports.raft->Post([self = shared_from_this(), done = std::move(done)]() mutable {
    self->Halt();
    Executor* apply = self->group_.ports.apply;
    apply->Post([self = std::move(self), done = std::move(done)]() mutable {
      CompletionBatch::Flush();
      self->applier_.RunWaiters(true);
      const GroupPorts ports = self->group_.ports;
      self.reset();
      if (ports.snapshot_worker != nullptr) {
        done = [worker = ports.snapshot_worker, done = std::move(done)]() mutable {
          worker->Post(std::move(done));
        };
      }
      if (ports.log_reader == nullptr) return done();
      ports.log_reader->Post(std::move(done));
    });
  });
}

void GroupDriverImpl::Halt() {
  is_halted_ = true;
  if (group_.ports.repeater != nullptr) group_.ports.repeater->Forget(group_.id);
  const std::unexpected<Error> stopping = MakeError(ErrorCode::kCancelled, "the node is stopping");
  GroupEvents events = group_.inbox.Take();
  installer_.Cancel();
  for (auto& request : events.describes) request.done(std::nullopt);
  for (auto& hold : events.holds) hold.done(std::nullopt);
  transfer_.Finish(stopping);
  for (auto& transfer : events.transfers) transfer.done(stopping);
  members_.Finish(stopping);
  for (auto& change : events.member_changes) change.done(stopping);
  proposer_.Refuse(events.proposals, stopping.error());
  in_flight_.AbandonAll("the node stopped before the write was committed");
  AddWaits(events);
  reads_.FailAll(stopping.error());
  replication_waits_.FailAll(stopping.error());
  group_.view.lease_until_ns.store(0, std::memory_order_release);
  group_.view.is_leader.store(false, std::memory_order_release);
}

void GroupDriverImpl::OnMessages(std::vector<Message> messages) {
  const GroupDriverOptions& options = group_.options;
  group_.inbox.Enqueue(Urgency::kNow, [&](GroupEvents& events) {
    if (std::ranges::all_of(messages, IsPlainHeartbeat)) --events.news;
    for (Message& message : messages) {
      const std::size_t bytes = sizeof(Message) + SizeOfEntries(message.entries);
      // Dropping is safe: Raft tolerates lost messages.
      const bool is_full =
          events.messages.size() >= options.messages_max ||
          (events.message_bytes > 0 && events.message_bytes + bytes > options.message_bytes_max);
      if (is_full) continue;
      events.message_bytes += bytes;
      events.messages.push_back(std::move(message));
    }
  });
}

void GroupDriverImpl::ScheduleCycle(Urgency urgency) {
  if (urgency == Urgency::kBatched) {
    if (!group_.inbox.ClaimCycle()) return;
    return group_.ports.raft->Post([self = shared_from_this()] { self->Cycle(); });
  }
  Turn::Defer(Turn::Step::kWork, this, [self = shared_from_this()] {
    if (self->group_.inbox.ClaimCycle())
      self->group_.ports.raft->Dispatch([self] { self->Cycle(); });
  });
}

void GroupDriverImpl::Cycle() {
  // Read first, so that the events include every message that it vouches for.
  const std::atomic<MonotonicTime>* const input = group_.ports.input_current_until;
  const MonotonicTime heard_until = input != nullptr ? input->load() : kNever;
  GroupEvents events = group_.inbox.Take();
  if (is_halted_) return;

  // Messages come before deadlines: after a pause the leader's heartbeat may already be here.
  const MonotonicTime now = group_.Now();
  clock_lead_.Observe(now, group_.ports.clock->WallNow());
  core_.SetMissedTime(clock_lead_.MissedTime());
  FollowFitness();
  HandleCompletions(events, now);
  for (Message& message : events.messages) Step(message, now);
  if (now >= core_.NextDeadline()) Tick(now, heard_until);
  HandleRequests(events, now);
  installer_.Advance(events, now);
  HandleReadys(now);
  writer_.TraceNextAppend(std::nullopt);  // a traced append that was refused, or had nothing new
  PublishView(now);  // leadership may just have changed: proposals and reads meet the new state
  if (group_.IsLeader() && group_.time.Current(now).value == 0) {
    SteerTime(core_.GetStatus().configuration, now);
  }
  proposer_.Propose(events, now);
  AddWaits(events);
  reads_.Ask(now);
  HandleReadys(now);
  outbox_.Flush();
  PublishView(now);
  if (!installer_.is_installing()) applier_.DispatchCommitted(reads_.count() > 0, now);
  in_flight_.Expire(now);
  transfer_.Poll();
  members_.Poll();
  reads_.Poll(now);
  replication_waits_.Poll(core_, now);
  PublishStatus(events.news > events.holds.size(), now);
  ArmTimer();
}

void GroupDriverImpl::Tick(MonotonicTime now, MonotonicTime heard_until) {
  const GroupDriverOptions& options = group_.options;
  core_.Tick(now, std::max(heard_until, now - options.stall_max));
  if (heard_until < now) tick_not_before_ = now + options.core.heartbeat_interval / 4;
}

void GroupDriverImpl::FollowFitness() {
  const FitnessMonitor* const fitness = group_.ports.fitness;
  if (fitness == nullptr) return;
  group_.view.impairment.store(fitness->impairment(), std::memory_order_relaxed);
  core_.DelayCampaigns(fitness->ShouldYield() ? group_.options.core.election_timeout_max
                                              : Duration(0));
}

void GroupDriverImpl::HandleCompletions(GroupEvents& events, MonotonicTime now) {
  for (const GroupEvents::Persisted& persisted : events.persisted) writer_.OnPersisted(persisted);
  writer_.ReleaseDurable(now);
  for (const GroupEvents::Applied& applied : events.applied) {
    budget_.Release(applied.proposals, applied.proposal_bytes);
    applier_.OnApplied(applied.index);
    if (applied.proposals > 0) group_.ports.gatherer->OnApplied(now - applied.dispatched_at);
  }
  for (GroupEvents::Fetched& fetched : events.fetched) {
    // What was read in an earlier term may have been truncated and rewritten since.
    if (fetched.term != core_.term()) continue;
    core_.OnFetched(fetched.follower, std::move(fetched.entries), now);
  }
  if (events.loaded) applier_.OnLoaded(*std::move(events.loaded));
}

// Passes a message to the core, then reads the fields that the sender's driver has added.
void GroupDriverImpl::Step(Message& message, MonotonicTime now) {
  if (message.to != group_.options.core.id) return;
  const MessageType type = message.type;
  const NodeId from = message.from;
  const Term term = message.term;
  const LogIndex commit = std::max(message.commit, message.hint_index);
  const UnixMillis time = message.leader_time;
  if (message.trace.IsSet() && group_.ports.tracer != nullptr) {
    writer_.TraceNextAppend(FollowerTiming{.trace = message.trace, .received = now});
  }
  // TTLs are being counted already: a vote that comes now must not make the time jump.
  const bool is_late_vote = type == MessageType::kVoteResponse && group_.IsLeader() &&
                            group_.time.Current(now).value != 0;
  core_.Step(std::move(message), now);
  if (term != core_.term()) return;

  const bool has_time = time.value > 0;
  const bool is_heartbeat = type == MessageType::kHeartbeatRequest;
  if ((is_heartbeat || type == MessageType::kAppendRequest) && from == core_.leader()) {
    if (is_heartbeat && has_time) group_.time.OnLeaderTime(time, term, now);
    known_commit_ = std::max(known_commit_, commit);
    if (commit_at_start_ == LogIndex{}) commit_at_start_ = commit;
  } else if (type == MessageType::kReadIndexResponse && has_time && from == core_.leader()) {
    // A caller that has caught up may read the clock next.
    group_.time.OnLeaderTime(time, term, now);
  } else if (type == MessageType::kVoteResponse && has_time && !is_late_vote) {
    group_.time.OnVoterTime(time, now);
  } else if (type == MessageType::kHeartbeatResponse && has_time && group_.IsLeader()) {
    group_.time.OnWallClock(from, time, now);
  }
}

std::optional<std::int64_t> GroupDriverImpl::SteerTime(const Configuration& configuration,
                                                       MonotonicTime now) {
  // An entry that is not applied yet may change the offset, and the time would jump by that much.
  const bool is_replayed =
      core_.LeadsWithCommit() && LogIndex(group_.view.applied.load()) >= core_.commit_index();
  if (!is_replayed && group_.time.Current(now).value == 0) return std::nullopt;
  const UnixMillis wall = group_.WallReading();
  group_.time.OnWallClock(group_.options.core.id, wall, group_.Now());  // `now` is older
  return group_.time.Steer(configuration, now, group_.options.core.id);
}

void GroupDriverImpl::HandleRequests(GroupEvents& events, MonotonicTime now) {
  if (events.wakes) core_.Wake(now);
  if (events.announces_commit) core_.AnnounceCommit();
  if (events.campaigns && core_.role() != Role::kCandidate) core_.Campaign(now);
  // No thread may find a lease once a transfer has begun, so the view is published at once.
  for (GroupEvents::Transfer& transfer : events.transfers) {
    if (transfer_.Begin(std::move(transfer), now)) PublishView(now);
  }
  for (GroupEvents::MemberChange& change : events.member_changes) members_.Begin(change, now);
  members_.LeaveJointIfDue(now);
  for (auto& request : events.describes) request.done(core_.DescribeAt(request.index));
  for (auto& hold : events.holds) hold.done(proposer_.HoldUntil(now + hold.timeout));
  if (events.kept) writer_.OnSnapshotKept(*std::move(events.kept));
}

void GroupDriverImpl::AddWaits(GroupEvents& events) {
  for (PendingRead& read : events.reads) reads_.Add(std::move(read));
  for (ReplicationWait& wait : events.replication_waits) replication_waits_.Add(std::move(wait));
}

void GroupDriverImpl::HandleReadys(MonotonicTime now) {
  while (core_.HasReady()) {
    Ready ready = core_.TakeReady();
    outbox_.Send(ready.messages);
    writer_.Write(ready, ready.install ? installer_.TakeState(*ready.install) : nullptr);
    reads_.OnReady(ready, now);
    for (const FetchRequest& fetch : ready.fetches) FetchForFollower(fetch);
    if (ready.offer) installer_.OnOffer(*ready.offer, now);
    writer_.ReleaseDurable(now);
  }
}

void GroupDriverImpl::FetchForFollower(const FetchRequest& fetch) {
  const GroupPorts& ports = group_.ports;
  Executor* reader = ports.log_reader != nullptr ? ports.log_reader : ports.apply;
  reader->Post([group = group_.Share(&group_), fetch, term = core_.term()] {
    Result<std::vector<Entry>> entries =
        ReadEntries(group->id, *group->ports.log, fetch.first, fetch.end, fetch.bytes_max);
    // Entries that were truncated or compacted meanwhile give an empty answer. Any other error
    // means that the log cannot be read, and a node must not continue with such a log.
    if (!entries && entries.error().code() != ErrorCode::kNotFound) {
      return group->ports.fatal->StopNode(entries.error());
    }
    GroupEvents::Fetched fetched{fetch.follower, term, {}};
    if (entries) fetched.entries = *std::move(entries);
    group->inbox.Push(&GroupEvents::fetched, fetched);
  });
}

void GroupDriverImpl::PublishView(MonotonicTime now) {
  GroupView& view = group_.view;
  const bool is_leader = group_.IsLeader();
  const Term term = core_.term();
  const NodeId leader = core_.leader();
  // Only this executor writes these three.
  const bool was_leader = view.is_leader.load(std::memory_order_relaxed);
  const bool has_term_changed = view.term.load(std::memory_order_relaxed) != term.value();
  const bool has_leader_changed = view.leader.load(std::memory_order_relaxed) != leader.value();
  // Commit before lease: see TryLeaseRead. Both before any entry goes to the state machine.
  view.commit.store(core_.commit_index().value(), std::memory_order_release);
  const MonotonicTime lease_until = core_.LeaseUntil();
  view.lease_until_ns.store(lease_until.since_boot.count(), std::memory_order_release);
  group_.lease_until_wall_ms.store(clock_lead_.WallTimeAt(lease_until).value,
                                   std::memory_order_release);
  view.term.store(term.value(), std::memory_order_release);
  view.leader.store(leader.value(), std::memory_order_release);
  view.is_leader.store(is_leader, std::memory_order_release);
  view.is_handing_over.store(core_.transferee() != kNoNode, std::memory_order_release);
  known_commit_ = std::max(known_commit_, core_.commit_index());
  in_flight_.OnQuorum(core_.commit_index(), now);

  if (has_leader_changed || has_term_changed) {
    if (group_.ports.repeater != nullptr) group_.ports.repeater->Forget(group_.id);
    status_at_ = kLongAgo;
    if (leader != kNoNode) reads_.OnLeaderKnown();
  }
  if (is_leader == was_leader && !has_term_changed) return;
  if (was_leader) in_flight_.OnLeadershipLost(now);
  status_at_ = kLongAgo;
  if (leadership_listener_) leadership_listener_(is_leader, term);
}

void GroupDriverImpl::PublishStatus(bool has_news, MonotonicTime now) {
  const GroupPorts& ports = group_.ports;
  const bool is_idle = group_.id > kFirstDataGroup && !has_news && status_due_ == kNever;
  if (is_idle && now < status_at_ + kIdleStatusInterval) return;
  const bool is_due = now >= status_at_ + kStatusInterval;
  status_due_ = is_due ? kNever : status_at_ + kStatusInterval;
  if (!is_due) return;
  status_at_ = now;
  const std::size_t cache_bytes = ports.cache_bytes ? ports.cache_bytes->load() : SIZE_MAX;
  core_.LimitCache(group_.PartOf(std::min(group_.options.core.cached_bytes_max, cache_bytes)));

  core_.AllowQuiet(ports.may_go_quiet);
  core_.SetLogSize(writer_.log_bytes(), writer_.bytes_since_snapshot());

  GroupStatus status;
  status.group = group_.id;
  status.core = core_.GetStatus();
  if (group_.IsLeader()) status.measured_offset_ms = SteerTime(status.core.configuration, now);
  status.time = group_.time.Current(now);
  status.applied_index = LogIndex(group_.view.applied.load(std::memory_order_acquire));
  status.proposals_in_flight = budget_.count();
  status.reads_waiting = reads_.count();
  status.log_size_bytes = writer_.log_bytes();
  status.snapshot_index = writer_.snapshot_index();
  if (status.applied_index > status.snapshot_index) {
    status.entries_since_snapshot = status.applied_index.value() - status.snapshot_index.value();
  }
  status.log_bytes_since_snapshot = writer_.bytes_since_snapshot();
  installer_.AddTo(status);
  if (ports.fitness != nullptr) status.log_sync = ports.fitness->sync_latency();
  status.known_commit = known_commit_;
  status.commit_at_start = commit_at_start_;
  // A replica that is catching up may not have the current offset.
  if (group_.id != kSystemGroup && status.applied_index >= commit_at_start_ && !status.fetching) {
    status.clock_skew_ms = group_.time.SkewMs(ports.clock->WallNow(), group_.Now());
  }
  status.has_quorum = IsQuorumInContact(status.core);
  if (group_.gauges) {
    const std::chrono::milliseconds wall(ports.clock->WallNow().value);
    group_.gauges->Update(status, wall - now.since_boot);
  }
  const MutexLock lock(status_mutex_);
  status_ = std::move(status);
}

MonotonicTime GroupDriverImpl::NextDeadline() const {
  MonotonicTime tick = std::max(core_.NextDeadline(), tick_not_before_);
  // A leader without followers has no heartbeats, but must still measure and steer its clock.
  if (tick == kNever && group_.IsLeader() && group_.id != kSystemGroup) {
    tick = status_at_ + kIdleStatusInterval;
  }
  return std::min({tick, reads_.NextDeadline(), replication_waits_.NextDeadline(), status_due_,
                   in_flight_.NextDeadline(), proposer_.NextDeadline(),
                   installer_.is_installing() ? kNever : applier_.NextDeadline()});
}

void GroupDriverImpl::ArmTimer() {
  MonotonicTime next = NextDeadline();
  if (next >= timer_at_) return;
  if (group_.options.core.aligns_heartbeats) {
    // A far deadline has mostly moved on by then: look at it when the thread is awake anyway.
    const MonotonicTime beat = next - next.since_boot % group_.options.core.heartbeat_interval;
    if (beat > group_.Now()) next = beat;
  }
  timer_at_ = next;
  group_.ports.raft->PostAt(next, [weak = weak_from_this(), next] {
    const auto self = weak.lock();
    if (!self || next != self->timer_at_) return;  // an earlier timer has replaced this one
    self->timer_at_ = kNever;
    if (self->is_halted_) return;
    self->group_.Now() < self->NextDeadline() ? self->ArmTimer() : self->Cycle();
  });
}

}  // namespace seshat
