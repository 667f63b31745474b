// The raft executor's side of the driver: one cycle takes what has gathered in the inbox to the
// core and what the core asks for to disk, peers and state machine.
#include "driver/group_driver_impl.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <string_view>

#include "codec/entry_codec.h"
#include "codec/state_codec.h"
#include "driver/stored_log.h"
#include "seshat/base/check.h"
#include "seshat/base/random.h"
#include "seshat/raft/heartbeat_batcher.h"

namespace seshat {
namespace {

// A payload is closed once it is this long; one larger append goes alone.
constexpr std::size_t kPayloadBytes = 512 * 1024;
// Copying this much takes long enough to matter for heartbeats.
constexpr std::size_t kLargeCopyBytes = std::size_t{4} << 20;
constexpr Duration kStatusInterval = std::chrono::milliseconds(100);
constexpr Duration kIdleStatusInterval = std::chrono::milliseconds(750);
// Less than a round takes where it matters, and more than one between processes of one machine.
constexpr Duration kGatheringMax = std::chrono::milliseconds(1);

Channel ChannelOf(MessageType type) {
  switch (type) {
    case MessageType::kAppendRequest:
    case MessageType::kAppendResponse:
    case MessageType::kSnapshotRequest:
    case MessageType::kSnapshotResponse:
      return Channel::kAppend;
    default:
      return Channel::kControl;
  }
}

std::size_t SizeOf(const std::vector<Entry>& entries) {
  std::size_t bytes = 0;
  for (const Entry& entry : entries) bytes += entry.SizeBytes();
  return bytes;
}

// Different in every run of a node: no two start at the same reading of both clocks.
std::uint64_t FirstReadContext(const CoreOptions& core, const Clock& clock) {
  const auto now = static_cast<std::uint64_t>(clock.Now().since_boot.count());
  const auto wall = static_cast<std::uint64_t>(clock.WallNow().value);
  return Random(Random(core.seed ^ now).Next() ^ wall).Next();
}

}  // namespace

GroupDriverImpl::GroupDriverImpl(GroupId group, const GroupDriverOptions& options,
                                 const GroupPorts& ports,
                                 std::unique_ptr<StateMachine> state_machine, LoadedGroup loaded)
    : group_(group),
      options_(options),
      ports_(ports),
      applied_at_open_(loaded.restored.applied),
      budget_(options.proposals_max, options.proposal_bytes_max),
      time_(state_machine->GroupClock(), ports.clock->Now()),
      state_machine_(std::move(state_machine)),
      core_(options.core, loaded.restored, ports.clock->Now()),
      in_flight_(budget_, options.outcome_wait),
      reads_(options.read_retry, FirstReadContext(options.core, *ports.clock)),
      next_apply_(loaded.restored.applied.Next()),
      log_sizes_(std::move(loaded.log_sizes)),
      snapshot_index_(loaded.restored.snapshot.index),
      bytes_since_snapshot_(log_sizes_.total()),
      known_commit_(core_.commit_index()),
      sync_latency_(options.slow_disk.sustained / 5, ports.clock->Now()),
      slow_disk_(options.slow_disk) {
  if (ports_.metrics != nullptr) {
    gauges_ = std::make_unique<DriverGauges>(*ports_.metrics, options_.core.id, group_);
  }
  view_.applied.store(loaded.restored.applied.value());
  view_.commit.store(core_.commit_index().value());
  view_.term.store(core_.term().value());
  known_term_ = core_.term();
  status_.group = group_;
  status_.core = core_.GetStatus();
  status_.applied_index = loaded.restored.applied;
  status_.log_size_bytes = log_sizes_.total();
  status_.known_commit = known_commit_;
  status_.leader_since = kNever;
}

GroupDriverImpl::~GroupDriverImpl() = default;

GroupDriverImpl::Inbox GroupDriverImpl::TakeInbox() {
  MutexLock lock(mutex_);
  is_cycle_posted_ = false;
  is_gathering_ = false;
  return std::exchange(inbox_, Inbox());
}

void GroupDriverImpl::Cycle() {
  Inbox inbox = TakeInbox();
  if (is_halted_) return;

  // Peers' words come before deadlines: after a pause the leader's heartbeat may already be here.
  const MonotonicTime now = ports_.clock->Now();
  HandleNotices(inbox, now);
  StepMessages(inbox.messages, now);
  if (now >= core_.NextDeadline()) core_.Tick(now);
  if (inbox.campaigns && core_.role() != Role::kCandidate) core_.Campaign(now);
  BeginTransfers(inbox.transfers, now);
  BeginMemberChanges(inbox.member_changes, now);
  LeaveJointIfDue(now);
  HandOverIfSlow(now);
  HandleSnapshots(inbox, now);
  HandleReadys(now);
  traced_append_.reset();  // it had nothing new, or was refused: what comes later is not its own
  PublishView(now);  // leadership may just have changed: proposals and reads meet the new state
  ProposeQueued(inbox.proposals, inbox.proposals_since, now);
  for (PendingRead& read : inbox.reads) reads_.Add(std::move(read));
  for (ReplicationWait& wait : inbox.replication_waits) replication_waits_.Add(std::move(wait));
  reads_.Ask(core_, now);
  HandleReadys(now);
  FlushOutgoing();
  PublishView(now);
  DispatchApplies();
  in_flight_.Expire(now);
  FinishTransfer();
  FinishMemberChange();
  FinishReads(now);
  FinishReplicationWaits(now);
  PublishStatus(inbox.news > 0, now);
  ArmTimer();
}

void GroupDriverImpl::HandleNotices(Inbox& inbox, MonotonicTime now) {
  for (const PersistedNotice& persisted : inbox.persisted) {
    const auto it = std::ranges::find(pending_readys_, persisted.number, &PendingReady::number);
    SESHAT_CHECK(it != pending_readys_.end());
    it->is_durable = true;
    NoteDurable(*it, persisted.at);
    sync_latency_.OnDurable(persisted.at - it->queued_at);
  }
  ReleasePersisted(now);

  for (const AppliedNotice& applied : inbox.applied) {
    --apply_batches_out_;
    budget_.Release(applied.proposals, applied.proposal_bytes);
    core_.OnApplied(applied.index);
  }
  for (FetchedNotice& fetched : inbox.fetched) {
    // What was read in an earlier term may have been truncated and rewritten since.
    if (fetched.term != core_.term()) continue;
    core_.OnFetched(fetched.follower, std::move(fetched.entries), now);
  }
  if (inbox.loaded) {
    is_loading_ = false;
    Dispatch(*std::move(inbox.loaded));
  }
}

void GroupDriverImpl::NoteDurable(const PendingReady& ready, MonotonicTime at) {
  const MonotonicTime sync_began = at - (ready.sync_took ? *ready.sync_took : Duration(0));
  in_flight_.OnDurable(ready.last_index, sync_began, at);
  if (ready.traced) {
    RecordAppend(*ports_.tracer, options_.core.id, *ready.traced, sync_began, at);
  }
}

void GroupDriverImpl::StepMessages(std::vector<Message>& messages, MonotonicTime now) {
  for (Message& message : messages) {
    if (message.to != options_.core.id) continue;
    const MessageType type = message.type;
    Message header;  // what is needed after the core has taken the message
    header.type = type;
    header.from = message.from;
    header.term = message.term;
    header.commit = std::max(message.commit, message.hint_index);
    header.leader_time = message.leader_time;
    header.log_sync = message.log_sync;
    if (message.trace.IsSet() && ports_.tracer != nullptr) {
      traced_append_ = {.trace = message.trace, .received = now};
    }
    // Lifetimes are being counted already: a vote that comes now must not make the time jump.
    const bool is_late_vote = type == MessageType::kVoteResponse && core_.role() == Role::kLeader &&
                              time_.Current(now).value != 0;
    core_.Step(std::move(message), now);
    if (!is_late_vote) LearnTime(header, now);
    LearnDisk(header);
    if (header.from == core_.leader() && header.term == core_.term() &&
        (type == MessageType::kAppendRequest || type == MessageType::kHeartbeatRequest)) {
      known_commit_ = std::max(known_commit_, header.commit);
      if (commit_at_start_ == LogIndex{}) commit_at_start_ = header.commit;
    }
  }
}

void GroupDriverImpl::LearnTime(const Message& message, MonotonicTime now) {
  if (message.term != core_.term() || message.leader_time.value <= 0) return;
  if (message.type == MessageType::kHeartbeatRequest && message.from == core_.leader()) {
    time_.OnLeaderTime(message.leader_time, now);
  } else if (message.type == MessageType::kVoteResponse) {
    time_.OnVoterTime(message.leader_time, now);
  } else if (message.type == MessageType::kHeartbeatResponse && core_.role() == Role::kLeader) {
    time_.OnWallClock(message.from, message.leader_time, now);
    if (time_.Current(now).value == 0) SteerTime(core_.GetStatus().configuration, now);
  }
}

void GroupDriverImpl::SteerTime(const Configuration& configuration, MonotonicTime now) {
  time_.OnWallClock(options_.core.id, ports_.clock->WallNow(), now);
  time_.Steer(configuration, now);
}

void GroupDriverImpl::Refuse(std::vector<Proposal>& proposals, std::size_t from, std::size_t to,
                             const Error& why) {
  const NodeId leader = core_.leader();
  for (std::size_t i = from; i < to; ++i) {
    budget_.Release(1, proposals[i].command.size());
    proposals[i].waiter->OnNotApplied(why, leader);
  }
}

void GroupDriverImpl::PutBack(std::vector<Proposal>& proposals, MonotonicTime since, bool gathers) {
  MutexLock lock(mutex_);
  std::ranges::move(inbox_.proposals, std::back_inserter(proposals));
  inbox_.proposals = std::move(proposals);
  inbox_.proposals_since = since;
  is_gathering_ = gathers;
}

void GroupDriverImpl::ProposeQueued(std::vector<Proposal>& proposals, MonotonicTime since,
                                    MonotonicTime now) {
  gather_until_ = kNever;
  if (proposals.empty()) return;
  if (core_.role() == Role::kLeader) {
    // Nobody knew the time. The first answers to our heartbeats tell it; until then they wait.
    if (time_.Current(now).value == 0) {
      gather_until_ = now + kStatusInterval;  // a leader that is left alone gets no more answers
      return PutBack(proposals, since, false);
    }
    if (!IsWorthABatch(proposals.size()) && now < since + kGatheringMax) {
      gather_until_ = since + kGatheringMax;
      return PutBack(proposals, since, true);
    }
  }
  std::vector<std::string_view> commands;
  for (std::size_t first = 0; first < proposals.size();) {
    if (core_.role() != Role::kLeader) {
      return Refuse(proposals, first, proposals.size(),
                    Error(ErrorCode::kUnavailable, "this node does not lead the group"));
    }
    commands.clear();
    std::size_t bytes = 0;
    std::size_t end = first;
    for (; end < proposals.size(); ++end) {
      const std::size_t size = proposals[end].command.size();
      if (end > first && bytes + size > options_.entry_bytes_max) break;
      if (end - first == options_.entry_commands_max) break;
      commands.push_back(proposals[end].command);
      bytes += size;
    }

    RepeatHeartbeatsBeforeCopying(bytes);
    const EntryRules rules = ports_.entry_rules ? ports_.entry_rules() : EntryRules();
    const Result<ProposalPosition> position =
        core_.Propose(EncodeProposalBatch(time_.Current(now), commands, rules.command_bytes_max),
                      now, rules.level);
    if (!position) return Refuse(proposals, first, proposals.size(), position.error());
    ProposalWaiters waiters;
    waiters.reserve(end - first);
    EntryTiming timing{.queued = since, .proposed = now};
    for (; first < end; ++first) {
      waiters.push_back(std::move(proposals[first].waiter));
      if (proposals[first].trace.IsSet()) timing.traces.push_back(proposals[first].trace);
    }
    in_flight_.Add(position->term, position->index, std::move(waiters), bytes, std::move(timing));
  }
}

void GroupDriverImpl::HandleReadys(MonotonicTime now) {
  while (core_.HasReady()) {
    Ready ready = core_.TakeReady();
    Send(ready.messages);
    PendingReady pending{.number = ready.number,
                         .is_durable = !ready.NeedsWrite(),
                         .messages = std::move(ready.messages_after_persist),
                         .queued_at = now};
    if (!ready.entries.empty()) {
      pending.last_index = ready.entries.back().index;
      pending.traced = std::exchange(traced_append_, std::nullopt);
      if (ports_.tracer != nullptr) pending.sync_took = std::make_shared<Duration>();
    }
    if (ready.NeedsWrite()) QueueWrite(ready, pending.sync_took);
    pending_readys_.push_back(std::move(pending));

    for (const ReadGrant& grant : ready.reads) {
      const UnixMillis leader_time = time_.OfGrant(grant.leader_time, now);
      if (leader_time.value == 0) {
        reads_.OnFailed(grant.context, now);
      } else {
        reads_.OnGranted(grant, leader_time);
      }
    }
    for (const std::uint64_t context : ready.failed_reads) reads_.OnFailed(context, now);
    for (const FetchRequest& fetch : ready.fetches) StartFetch(fetch);
    if (ready.offer) TakeUpOffer(*std::move(ready.offer), now);
    ReleasePersisted(now);
  }
}

void GroupDriverImpl::QueueWrite(Ready& ready, std::shared_ptr<Duration> sync_took) {
  LogWrite write;
  write.sync_took = std::move(sync_took);
  write.group = group_;
  if (ready.install) AddInstallTo(write, ready);
  if (ready.compact) {
    write.start =
        LogStart{.first_index = ready.compact->index.Next(),
                 .snapshot_row = EncodeSnapshotMetadata(*ready.compact, ports_.clock->WallNow())};
  }
  write.truncate_from = ready.truncate_from;
  RepeatHeartbeatsBeforeCopying(SizeOf(ready.entries));
  write.records.reserve(ready.entries.size());
  for (const Entry& entry : ready.entries) {
    write.records.push_back({entry.index, EncodeEntry(entry)});
  }
  if (ready.hard_state) write.state_row = EncodeHardState(*ready.hard_state);
  TrackLogSize(write);
  // The store may finish after the driver is gone: it must not keep it alive.
  const bool is_cut = ready.compact.has_value();
  ports_.log->Write(std::move(write), [weak = weak_from_this(), number = ready.number, is_cut] {
    const auto self = weak.lock();
    if (!self) return;
    self->OnPersisted(number);
    if (is_cut) self->RemoveCompacted();
  });
}

void GroupDriverImpl::TrackLogSize(const LogWrite& write) {
  if (write.install) log_sizes_ = LogSizes(write.start->first_index);
  if (write.start) log_sizes_.CutBefore(write.start->first_index);
  if (write.truncate_from) log_sizes_.TruncateFrom(*write.truncate_from);
  for (const LogRecord& record : write.records) {
    log_sizes_.Append(record.value.size());
    bytes_since_snapshot_ += record.value.size();
  }
}

void GroupDriverImpl::ReleasePersisted(MonotonicTime now) {
  while (!pending_readys_.empty() && pending_readys_.front().is_durable) {
    PendingReady ready = std::move(pending_readys_.front());
    pending_readys_.pop_front();
    core_.OnPersisted(ready.number, now);
    Send(ready.messages);
    ReopenIfInstalled(ready.number);
  }
}

void GroupDriverImpl::Send(std::vector<Message>& messages) {
  for (Message& message : messages) {
    const NodeId to = message.to;
    const Channel channel = ChannelOf(message.type);
    if (message.type == MessageType::kHeartbeatRequest ||
        message.type == MessageType::kVoteResponse ||
        (message.type == MessageType::kReadIndexResponse && !message.reject)) {
      message.leader_time = time_.Current(ports_.clock->Now());
      if (message.type == MessageType::kHeartbeatRequest) message.hint_index = core_.commit_index();
    } else if (message.type == MessageType::kHeartbeatResponse) {
      message.leader_time = ports_.clock->WallNow();
      message.log_sync = sync_latency_.reported();
    }
    if (ports_.tracer != nullptr && !message.entries.empty()) {
      const TraceContext command =
          in_flight_.SampledTrace(message.entries.front().index, message.entries.back().index);
      if (command.IsSet()) message.trace = FollowerTrace(command);
    }
    if (message.type == MessageType::kHeartbeatRequest) last_heartbeats_[to] = message;
    RepeatHeartbeatsBeforeCopying(SizeOf(message.entries));
    if (ports_.heartbeats != nullptr && IsPlainHeartbeat(message)) {
      ports_.heartbeats->Add(group_, message);
      continue;
    }
    auto it = std::find_if(outgoing_.begin(), outgoing_.end(), [&](const Outgoing& out) {
      return out.to == to && out.channel == channel;
    });
    if (it == outgoing_.end()) it = outgoing_.insert(it, Outgoing{to, channel, {}});
    it->writer.Add(group_, message);
    if (it->writer.size_bytes() >= kPayloadBytes) {
      ports_.transport->Send(to, channel, it->writer.Take());
    }
  }
}

// One cycle copies a large entry for the proposal, the log and each follower. On a busy CPU that
// can outlast the election timeout. A repeated heartbeat is a duplicate like any that the network
// makes: it delays elections, and extends no lease.
void GroupDriverImpl::RepeatHeartbeatsBeforeCopying(std::size_t bytes) {
  if (bytes < kLargeCopyBytes || core_.role() != Role::kLeader) return;
  const MonotonicTime now = ports_.clock->Now();
  // Each answer may make the leader probe with a large entry again.
  if (now < repeat_heartbeats_at_) return;
  repeat_heartbeats_at_ = now + options_.core.heartbeat_interval;
  std::erase_if(last_heartbeats_, [&](const auto& last) {
    return last.second.term != core_.term() ||
           last.second.sent_at + options_.core.election_timeout_max < now;
  });
  for (auto& [follower, heartbeat] : last_heartbeats_) {
    heartbeat.leader_time = time_.Current(now);
    MessageBatchWriter writer;
    writer.Add(group_, heartbeat);
    ports_.transport->Send(follower, Channel::kControl, writer.Take());
  }
}

void GroupDriverImpl::FlushOutgoing() {
  for (Outgoing& out : outgoing_) {
    if (!out.writer.empty()) ports_.transport->Send(out.to, out.channel, out.writer.Take());
  }
}

void GroupDriverImpl::StartFetch(const FetchRequest& fetch) {
  Executor* reader = ports_.log_reader != nullptr ? ports_.log_reader : ports_.apply;
  reader->Post(
      [self = shared_from_this(), fetch, term = core_.term()] { self->RunFetch(fetch, term); });
}

void GroupDriverImpl::PublishView(MonotonicTime now) {
  const bool is_leader = core_.role() == Role::kLeader;
  const Term term = core_.term();
  const NodeId leader = core_.leader();
  // Commit before lease: see TryLeaseRead. Both before any entry goes to the state machine.
  view_.commit.store(core_.commit_index().value(), std::memory_order_release);
  view_.lease_until_ns.store(core_.LeaseUntil().since_boot.count(), std::memory_order_release);
  view_.term.store(term.value(), std::memory_order_release);
  view_.leader.store(leader.value(), std::memory_order_release);
  view_.is_leader.store(is_leader, std::memory_order_release);
  known_commit_ = std::max(known_commit_, core_.commit_index());
  in_flight_.OnQuorum(core_.commit_index(), now);

  const bool has_term_changed = term != known_term_;
  if (leader != known_leader_ || has_term_changed) {
    known_leader_ = leader;
    slow_disk_.Forget();
    leader_since_ = leader == kNoNode ? kNever : now;
    status_at_ = MonotonicTime{Duration::min()};
    if (leader != kNoNode) reads_.OnLeaderKnown();
  }
  if (is_leader == was_leader_ && !has_term_changed) return;
  if (was_leader_) in_flight_.OnLeadershipLost(now);
  if (is_leader) SteerTime(core_.GetStatus().configuration, now);  // a group of one has no answers
  was_leader_ = is_leader;
  known_term_ = term;
  status_at_ = MonotonicTime{Duration::min()};
  if (leadership_listener_) leadership_listener_(is_leader, term);
}

void GroupDriverImpl::DispatchApplies() {
  // One batch in flight and one prepared: the state machine never waits for this executor.
  constexpr std::size_t kBatchesMax = 2;
  if (staged_) return;  // the state is about to be replaced
  while (!is_loading_ && apply_batches_out_ < kBatchesMax) {
    const LogIndex end = core_.ApplicableIndex().Next();
    if (next_apply_ >= end) return;
    std::vector<Entry> entries = core_.CachedEntries(next_apply_, end, options_.apply_bytes_max);
    if (entries.empty()) return StartLoad(next_apply_, end);
    Dispatch(std::move(entries));
  }
}

void GroupDriverImpl::Dispatch(std::vector<Entry> entries) {
  ApplyBatch batch;
  batch.entries.reserve(entries.size());
  for (Entry& entry : entries) {
    SESHAT_CHECK(entry.index == next_apply_);
    next_apply_ = next_apply_.Next();
    ProposalsInFlight::Taken taken =
        in_flight_.OnCommitted(entry.term, entry.index, core_.leader());
    batch.proposals += taken.waiters.size();
    batch.proposal_bytes += taken.bytes;
    if (!taken.waiters.empty()) batch.timings.push_back(std::move(taken.timing));

    CommittedEntry committed = AsCommitted(std::move(entry));
    committed.waiters = std::move(taken.waiters);
    batch.entries.push_back(std::move(committed));
  }
  if (batch.entries.empty()) return;
  ++apply_batches_out_;
  ports_.apply->Post([self = shared_from_this(), batch = std::move(batch)]() mutable {
    self->RunApply(std::move(batch));
  });
}

void GroupDriverImpl::StartLoad(LogIndex first, LogIndex end) {
  is_loading_ = true;
  ports_.apply->Post([self = shared_from_this(), first, end] { self->RunLoad(first, end); });
}

void GroupDriverImpl::FinishReads(MonotonicTime now) {
  const LogIndex applied(view_.applied.load(std::memory_order_acquire));
  auto finished = reads_.TakeServable(applied);
  auto expired = reads_.TakeExpired(now);
  reads_waiting_.fetch_sub(finished.size() + expired.size(), std::memory_order_relaxed);
  for (auto& read : finished) read.done(std::move(read.result));
  for (auto& read : expired) read.done(std::move(read.result));
}

void GroupDriverImpl::FinishReplicationWaits(MonotonicTime now) {
  if (replication_waits_.empty()) return;
  if (core_.role() != Role::kLeader) {
    return CallBack(replication_waits_.TakeAll(
        Error(ErrorCode::kUnavailable, "this node does not lead the group")));
  }
  std::vector<LogIndex> held;
  for (const FollowerStatus& follower : core_.GetStatus().followers) {
    if (!follower.is_learner) held.push_back(follower.match);
  }
  CallBack(replication_waits_.TakeFinished(held, now));
}

void GroupDriverImpl::CallBack(std::vector<ReplicationWaits::Finished> finished) {
  replication_waiting_.fetch_sub(finished.size(), std::memory_order_relaxed);
  for (ReplicationWaits::Finished& wait : finished) wait.done(std::move(wait.result));
}

void GroupDriverImpl::PublishStatus(bool has_news, MonotonicTime now) {
  const bool is_idle = ports_.heartbeats != nullptr && !has_news && status_due_ == kNever;
  if (is_idle && now < status_at_ + kIdleStatusInterval) return;
  const bool is_due =
      status_at_.since_boot == Duration::min() || now >= status_at_ + kStatusInterval;
  status_due_ = is_due ? kNever : status_at_ + kStatusInterval;
  if (!is_due) return;
  status_at_ = now;
  const std::size_t cache_bytes = ports_.cache_bytes ? ports_.cache_bytes->load() : SIZE_MAX;
  core_.LimitCache(ShareOf(std::min(options_.core.cached_bytes_max, cache_bytes)));

  GroupStatus status;
  status.group = group_;
  status.core = core_.GetStatus();
  if (status.core.role == Role::kLeader) SteerTime(status.core.configuration, now);
  status.time = time_.Current(now);
  status.applied_index = LogIndex(view_.applied.load(std::memory_order_acquire));
  status.proposals_in_flight = budget_.count();
  status.reads_waiting = reads_waiting_.load(std::memory_order_relaxed);
  status.log_size_bytes = log_sizes_.total();
  status.snapshot_index = snapshot_index_;
  if (status.applied_index > snapshot_index_) {
    status.entries_since_snapshot = status.applied_index.value() - snapshot_index_.value();
  }
  status.log_bytes_since_snapshot = bytes_since_snapshot_;
  if (fetch_) {
    status.fetching = FetchStatus{.index = fetch_->offer().snapshot.index,
                                  .keys = fetch_->offer().snapshot.key_count,
                                  .rows_received = fetch_->rows_received(),
                                  .bytes_received = fetch_->bytes_received()};
  }
  status.snapshots_installed = snapshots_installed_;
  status.log_sync = sync_latency_.typical();
  status.leader_since = leader_since_;
  status.known_commit = known_commit_;
  status.commit_at_start = commit_at_start_;
  status.has_quorum = core_.leader() != kNoNode;
  if (status.core.role == Role::kLeader) {
    status.has_quorum = status.core.configuration.HasQuorum([&](NodeId node) {
      if (node == options_.core.id) return true;
      return std::any_of(status.core.followers.begin(), status.core.followers.end(),
                         [&](const FollowerStatus& follower) {
                           return follower.id == node && follower.recently_active;
                         });
    });
  }
  if (gauges_) {
    gauges_->Update(status,
                    std::chrono::milliseconds(ports_.clock->WallNow().value) - now.since_boot);
  }
  MutexLock lock(mutex_);
  status_ = std::move(status);
}

void GroupDriverImpl::ArmTimer() {
  MonotonicTime next =
      std::min({core_.NextDeadline(), reads_.NextDeadline(), in_flight_.NextDeadline(),
                replication_waits_.NextDeadline(), status_due_, gather_until_});
  if (next >= timer_at_) return;
  if (options_.core.aligns_heartbeats) {
    // A far deadline has mostly moved on by then: look at it when the thread is awake anyway.
    const MonotonicTime beat = next - next.since_boot % options_.core.heartbeat_interval;
    if (beat > ports_.clock->Now()) next = beat;
  }
  timer_at_ = next;
  ports_.raft->PostAt(next, [weak = weak_from_this(), next] {
    if (const auto self = weak.lock()) self->OnTimer(next);
  });
}

void GroupDriverImpl::OnTimer(MonotonicTime when) {
  if (when != timer_at_) return;  // an earlier one was armed after this, and has run
  timer_at_ = kNever;
  if (!is_halted_) Cycle();
}

void GroupDriverImpl::Halt() {
  is_halted_ = true;
  const Error why(ErrorCode::kCancelled, "the node is stopping");
  Inbox inbox = TakeInbox();
  if (fetch_) fetch_->Cancel();
  for (DescribeRequest& request : inbox.describes) request.done(std::nullopt);
  FailTransfers(inbox.transfers, why);
  FailMemberChanges(inbox.member_changes, why);
  Refuse(inbox.proposals, 0, inbox.proposals.size(), why);
  in_flight_.AbandonAll("the node stopped before the write was committed");
  for (PendingRead& read : inbox.reads) reads_.Add(std::move(read));
  for (auto& read : reads_.TakeAll(why)) read.done(std::move(read.result));
  for (ReplicationWait& wait : inbox.replication_waits) replication_waits_.Add(std::move(wait));
  CallBack(replication_waits_.TakeAll(why));
  view_.lease_until_ns.store(0, std::memory_order_release);
  view_.is_leader.store(false, std::memory_order_release);
}

}  // namespace seshat
