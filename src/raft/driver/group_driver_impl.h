// GroupDriverImpl: one group's core, its queues and its way to disk, peers and state machine.
//
// Work enters through one inbox. Whoever fills an empty inbox dispatches one Cycle() to the raft
// executor, which takes everything that has gathered: the more load, the larger the batches. When
// the executor is idle the cycle runs on the thread that brought the work. The apply executor runs
// the state machine and reads the log where the core has no entry in memory.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "codec/message_codec.h"
#include "driver/entry_timing.h"
#include "driver/group_driver_metrics.h"
#include "driver/group_driver_proposals.h"
#include "driver/group_driver_waits.h"
#include "driver/group_time.h"
#include "driver/slow_disk.h"
#include "driver/snapshot_fetch.h"
#include "driver/stored_log.h"
#include "seshat/base/mutex.h"
#include "seshat/raft/group_driver.h"

namespace seshat {

// A heartbeat that no read waits for, or the answer to one.
inline bool IsPlainHeartbeat(const Message& message) {
  return message.read_context == 0 && (message.type == MessageType::kHeartbeatRequest ||
                                       message.type == MessageType::kHeartbeatResponse);
}

class GroupDriverImpl final : public GroupDriver,
                              public std::enable_shared_from_this<GroupDriverImpl> {
 public:
  GroupDriverImpl(GroupId group, const GroupDriverOptions& options, const GroupPorts& ports,
                  std::unique_ptr<StateMachine> state_machine, LoadedGroup loaded);
  ~GroupDriverImpl() override;

  using TransferDone = UniqueFunction<void(Status)>;
  using ChangeDone = UniqueFunction<void(Status)>;
  using DescribeDone = UniqueFunction<void(std::optional<SnapshotDescriptor>)>;

  void Start() override;
  void BeginStop(UniqueFunction<void()> done) override;
  void Propose(std::vector<Proposal> proposals) override;
  void RequestRead(ReadDone done) override;
  bool TryLeaseRead(ReadPermit& permit) const override;
  void WhenAppliedPast(LogIndex index, UniqueFunction<void()> done) override;
  void WhenReplicated(LogIndex index, std::size_t wanted, MonotonicTime until,
                      UniqueFunction<void(Result<std::size_t>)> done) override;
  void Campaign() override;
  void TransferLeadership(NodeId to, TransferDone done, TransferReason reason) override;
  void ChangeMembers(std::vector<NodeId> voters, std::vector<NodeId> learners,
                     ChangeDone done) override;
  Result<StateFacts> Describe(const StateView& view) const override {
    return state_machine_->Describe(view);
  }
  void DescribeAt(LogIndex index, DescribeDone done) override;
  LogIndex AppliedAtOpen() const override { return applied_at_open_; }
  void OnSnapshotKept(SnapshotDescriptor snapshot) override;
  void OnMessages(std::vector<Message> messages) override;
  UnixMillis CurrentStamp() const override { return time_.AtLeast(ports_.clock->Now()); }
  const GroupView& view() const override { return view_; }
  GroupStatus GetStatus() const override;
  void OnLeadershipChange(UniqueFunction<void(bool, Term)> listener) override;

 private:
  enum class State { kNew, kRunning, kStopping };

  // Entries on their way to the state machine, and what they hold of the proposal budget.
  struct ApplyBatch {
    std::vector<CommittedEntry> entries;
    std::size_t proposals = 0;
    std::size_t proposal_bytes = 0;
    std::vector<EntryTiming> timings;  // of this node's own entries
  };
  struct AppliedNotice {
    LogIndex index;
    std::size_t proposals = 0;
    std::size_t proposal_bytes = 0;
  };
  struct PersistedNotice {
    std::uint64_t number = 0;  // of a Ready
    MonotonicTime at;
  };
  struct FetchedNotice {
    NodeId follower;
    Term term;  // in which it was asked for
    std::vector<Entry> entries;
  };
  struct TransferRequest {
    NodeId to;
    TransferDone done;
    TransferReason reason = TransferReason::kRequest;
  };
  // From one configuration without voters_outgoing to another.
  struct MemberChange {
    Configuration target;
    ChangeDone done;
  };
  struct DescribeRequest {
    LogIndex index;
    DescribeDone done;
  };
  // The end of a fetch.
  struct FetchedState {
    SnapshotOffer offer;
    Result<std::shared_ptr<IncomingState>> state;
  };
  struct Inbox {
    std::vector<Message> messages;
    std::size_t message_bytes = 0;
    std::vector<Proposal> proposals;
    MonotonicTime proposals_since;  // when the first of them came
    std::vector<PendingRead> reads;
    std::vector<PersistedNotice> persisted;
    std::vector<AppliedNotice> applied;
    std::vector<FetchedNotice> fetched;
    std::optional<std::vector<Entry>> loaded;  // to be applied
    std::vector<TransferRequest> transfers;
    std::vector<MemberChange> member_changes;
    std::vector<DescribeRequest> describes;
    std::optional<SnapshotDescriptor> kept;
    std::optional<FetchedState> fetched_state;
    std::size_t news = 0;  // how often it got something other than plain heartbeats
    bool campaigns = false;
    bool is_reopened = false;  // the state machine stands on the installed state
    std::vector<ReplicationWait> replication_waits;
  };
  // A Ready whose write, or that of one before it, is not durable yet.
  struct PendingReady {
    std::uint64_t number = 0;
    bool is_durable = false;
    std::vector<Message> messages;
    MonotonicTime queued_at;
    LogIndex last_index = {};                  // of its entries; 0: it has none
    std::shared_ptr<Duration> sync_took = {};  // null: nobody asks
    std::optional<FollowerTiming> traced = {};
  };
  struct Outgoing {
    NodeId to;
    Channel channel = Channel::kControl;
    MessageBatchWriter writer;
  };
  struct AppliedWaiter {
    LogIndex index;
    UniqueFunction<void()> done;
  };

  // --- any thread ---
  // kNow: on this thread if the raft executor is idle. kBatched: on its own, so that what comes
  // meanwhile shares the cycle. kGathered: the same, but not while proposals wait for more of them.
  enum class Urgency { kNow, kBatched, kGathered };
  // Lets `fill` put something into the inbox and sees to a Cycle. False when not running.
  template <typename Fill>
  bool Enqueue(Urgency urgency, Fill fill);
  void OnPersisted(std::uint64_t number);
  void RemoveCompacted();
  // Each batch costs every node a sync, messages and wake-ups. So one waits, for a moment, until it
  // is as large as all that is on its way. Then there are few, however many clients write, and few
  // clients do not wait.
  bool IsWorthABatch(std::size_t proposals) const {
    return proposals >= options_.entry_commands_max || 2 * proposals >= budget_.count();
  }

  // --- raft executor ---
  void Cycle();
  Inbox TakeInbox();
  void StepMessages(std::vector<Message>& messages, MonotonicTime now);
  void LearnTime(const Message& message, MonotonicTime now);
  void SteerTime(const Configuration& configuration, MonotonicTime now);
  void LearnDisk(const Message& message);
  void ProposeQueued(std::vector<Proposal>& proposals, MonotonicTime since, MonotonicTime now);
  void PutBack(std::vector<Proposal>& proposals, MonotonicTime since, bool gathers);
  void Refuse(std::vector<Proposal>& proposals, std::size_t from, std::size_t to, const Error& why);
  void HandleNotices(Inbox& inbox, MonotonicTime now);
  void HandleReadys(MonotonicTime now);
  void QueueWrite(Ready& ready, std::shared_ptr<Duration> sync_took);
  void NoteDurable(const PendingReady& ready, MonotonicTime at);
  void TrackLogSize(const LogWrite& write);
  void ReleasePersisted(MonotonicTime now);
  void Send(std::vector<Message>& messages);
  void RepeatHeartbeatsBeforeCopying(std::size_t bytes);
  void FlushOutgoing();
  void StartFetch(const FetchRequest& fetch);
  void PublishView(MonotonicTime now);
  void BeginTransfers(std::vector<TransferRequest>& requests, MonotonicTime now);
  void FinishTransfer();
  void FailTransfers(std::vector<TransferRequest>& requests, const Error& why);
  void HandOverIfSlow(MonotonicTime now);
  void Report(SlowDiskEvent::Kind kind, const SlowDiskHandOver& hand_over,
              std::string why = "") const;
  void BeginMemberChanges(std::vector<MemberChange>& changes, MonotonicTime now);
  Status ProposeMembers(const Configuration& next, MonotonicTime now);
  void LeaveJointIfDue(MonotonicTime now);
  void FinishMemberChange();
  void FailMemberChanges(std::vector<MemberChange>& changes, const Error& why);
  void HandleSnapshots(Inbox& inbox, MonotonicTime now);
  void OnKept(SnapshotDescriptor snapshot);
  void TakeUpOffer(SnapshotOffer offer, MonotonicTime now);
  void OnFetchedState(FetchedState fetched, MonotonicTime now);
  void InstallIfIdle(MonotonicTime now);
  void AddInstallTo(LogWrite& write, const Ready& ready);
  void ReopenIfInstalled(std::uint64_t persisted);
  void OnReopened();
  void Report(SnapshotEvent::Kind kind, const SnapshotOffer& offer, std::string why = "") const;
  void ReleaseOnWorker(std::shared_ptr<IncomingState> state);
  void DispatchApplies();
  void Dispatch(std::vector<Entry> entries);
  void StartLoad(LogIndex first, LogIndex end);
  void FinishReads(MonotonicTime now);
  void FinishReplicationWaits(MonotonicTime now);
  void CallBack(std::vector<ReplicationWaits::Finished> finished);
  // This group's part of what GroupPorts::sharing_groups share.
  std::uint64_t ShareOf(std::uint64_t bytes) const;
  void PublishStatus(bool has_news, MonotonicTime now);
  void ArmTimer();
  void OnTimer(MonotonicTime when);
  void Halt();

  // --- apply executor ---
  void RunApply(ApplyBatch batch);
  Status DecodeBatch(ApplyBatch& batch);
  void RunLoad(LogIndex first, LogIndex end);
  void RunReopen(LogIndex index);
  void NoteApplied(const std::vector<EntryTiming>& timings);
  void RunAppliedWaiters(bool all);
  // --- log reader executor ---
  void RunFetch(const FetchRequest& fetch, Term term);

  // Immutable.
  const GroupId group_;
  const GroupDriverOptions options_;
  const GroupPorts ports_;
  const LogIndex applied_at_open_;

  // Thread-safe.
  GroupView view_;
  ProposalBudget budget_;
  mutable GroupTime time_;
  std::atomic<std::size_t> reads_waiting_{0};
  std::atomic<std::size_t> replication_waiting_{0};

  mutable Mutex mutex_;
  State state_ SESHAT_GUARDED_BY(mutex_) = State::kNew;
  Inbox inbox_ SESHAT_GUARDED_BY(mutex_);
  bool is_cycle_posted_ SESHAT_GUARDED_BY(mutex_) = false;
  bool is_gathering_ SESHAT_GUARDED_BY(mutex_) = false;  // the inbox's proposals wait for more
  std::vector<AppliedWaiter> applied_waiters_ SESHAT_GUARDED_BY(mutex_);
  GroupStatus status_ SESHAT_GUARDED_BY(mutex_);

  // Owned by the apply executor.
  std::unique_ptr<StateMachine> state_machine_;
  bool has_apply_failed_ = false;

  // Owned by the raft executor.
  Core core_;
  bool is_halted_ = false;
  ProposalsInFlight in_flight_;
  ReadQueue reads_;
  ReplicationWaits replication_waits_;
  std::deque<PendingReady> pending_readys_;
  std::optional<FollowerTiming> traced_append_;  // received, and not yet written
  std::vector<Outgoing> outgoing_;
  std::map<NodeId, Message> last_heartbeats_;  // by follower
  MonotonicTime repeat_heartbeats_at_;         // at the earliest
  LogIndex next_apply_;
  std::size_t apply_batches_out_ = 0;
  bool is_loading_ = false;
  MonotonicTime timer_at_ = kNever;
  MonotonicTime gather_until_ = kNever;
  LogSizes log_sizes_;
  LogIndex snapshot_index_;
  std::uint64_t bytes_since_snapshot_ = 0;
  std::shared_ptr<SnapshotFetch> fetch_;  // under way
  MonotonicTime fetch_not_before_;        // after one that failed
  // What was fetched, until it is installed; nothing more is applied meanwhile.
  std::optional<SnapshotOffer> staged_;
  std::shared_ptr<IncomingState> staged_state_;
  std::uint64_t install_number_ = 0;  // of the Ready that installs; 0: none
  std::uint64_t snapshots_installed_ = 0;
  LogIndex known_commit_;
  LogIndex commit_at_start_;
  NodeId known_leader_;
  MonotonicTime leader_since_ = kNever;
  MonotonicTime status_at_{Duration::min()};  // published last
  MonotonicTime status_due_ = kNever;         // something may have changed since
  bool was_leader_ = false;
  Term known_term_;
  UniqueFunction<void(bool, Term)> leadership_listener_;
  std::optional<MemberChange> member_change_;  // under way
  TransferDone transfer_done_;                 // of the transfer under way
  NodeId transfer_to_;
  TransferReason transfer_reason_ = TransferReason::kRequest;
  SyncLatency sync_latency_;  // of this node's own disk
  SlowDiskRule slow_disk_;
  std::unique_ptr<DriverGauges> gauges_;  // null without metrics
};

template <typename Fill>
bool GroupDriverImpl::Enqueue(Urgency urgency, Fill fill) {
  {
    MutexLock lock(mutex_);
    if (state_ != State::kRunning) return false;
    ++inbox_.news;
    fill(inbox_);
    if (urgency == Urgency::kGathered && is_gathering_ && !IsWorthABatch(inbox_.proposals.size())) {
      return true;
    }
    if (std::exchange(is_cycle_posted_, true)) return true;
  }
  auto cycle = [self = shared_from_this()] { self->Cycle(); };
  if (urgency == Urgency::kNow) {
    ports_.raft->Dispatch(std::move(cycle));
  } else {
    ports_.raft->Post(std::move(cycle));
  }
  return true;
}

}  // namespace seshat
