// Core: Raft for one group as a pure state machine.
//
// Time, messages, proposals and finished I/O go in; a Ready comes out that says what to write, what
// to send and what has committed. It reads no clock, draws randomness only from its seed, does no
// I/O and starts no thread, so a simulator can drive it through every order of events. The group
// driver (group_driver.h) is the I/O around it.
//
// The contract, in one place:
//   1. Take Readys in order; write each one's truncation, entries and hard state atomically.
//   2. `messages` may leave at once, even before the write: the leader's own disk works in parallel
//      with the followers'. `messages_after_persist` leave only when this Ready and all before it
//      are durable: they are promises about the disk (votes, acknowledgements).
//   3. Report durability with OnPersisted, in order.
//   4. Apply entries up to ApplicableIndex() only: committed, and durable here (trap 14).
//   5. A disk that fails stops the node. There is no way to report a failed write.
//
// Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014); the shape of etcd-io/raft and
// raft-rs. docs/design.md#consensus-core says why this core is our own.
//
// Why it looks as it does. A replica is a function from events to effects, and everything that
// makes Raft hard sits in *when* an effect may leave. Three ideas keep that in one place each:
//
//   - Memory runs ahead of the disk. Every write gets the number of the Ready that carries it; what
//     is durable is known per number (RaftLog for entries, `hard_writes_` for term, vote and
//     promise). A node acts on its memory, but whatever another node may rely on after our crash
//     waits for the disk: votes and vote requests leave after the persist, a candidate counts its
//     own vote and a leader its own entries only when durable, an acknowledgement names the durable
//     part of the current log and is made when the disk reports, not when the append came in.
//   - Work is collected, not done at once. Propose and Step only note what is due; TakeReady turns
//     it into messages. So all proposals of a turn travel in one append, all reads in one round.
//   - One time bound covers stickiness, promises and restarts: before `sticky_until_` this node
//     votes for nobody. Every contact with a leader moves it on, and a promise given is never
//     longer than that; after a restart it starts where the predecessor's promise may end.
//
// Files: core.cc (time, Ready), core_step.cc (messages in), election.cc, replication.cc
// (leader), follower.cc, membership.cc (configurations), snapshots.cc (compaction, installation),
// read_index.cc (rounds and leases), transfer.cc, quiet.cc (idle groups).
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/random.h"
#include "seshat/base/time.h"
#include "seshat/raft/core_values.h"
#include "seshat/raft/progress.h"
#include "seshat/raft/raft_log.h"

namespace seshat {

// Threads: owned by the group's executor.
class Core {
 public:
  // Pre: `restored` is what the disk holds, options are consistent (see ValidateCoreOptions).
  Core(const CoreOptions& options, RestoredState restored, MonotonicTime now);
  Core(const Core&) = delete;
  Core& operator=(const Core&) = delete;

  // Acts on whatever is due at `now`: elections, heartbeats, check-quorum. `now` never goes back
  // between calls of any method; if it does, the earlier value counts. Messages that arrived after
  // `heard_until` may not have been passed to Step yet, so that time does not count as silence.
  void Tick(MonotonicTime now, MonotonicTime heard_until = kNever);
  // When Tick has something to do next; kNever for a learner without a leader's deadline.
  MonotonicTime NextDeadline() const;

  // Handles a peer's message. Messages that make no sense (wrong group member, stale, malformed
  // ranges) are dropped, never fatal: a peer's bytes are not our bugs.
  void Step(Message message, MonotonicTime now);

  // Appends an entry if this node leads.
  // Errors: kUnavailable: not the leader (see Status().leader); kResourceExhausted: more than
  //         uncommitted_bytes_max is uncommitted. In both cases nothing was done.
  Result<ProposalPosition> Propose(Payload data, MonotonicTime now,
                                   FeatureLevel level = kFeatureLevelMin);

  // Appends the entry that makes `next` the group's configuration; `data` is its encoding. It takes
  // effect at once, as Raft's configurations do. From a joint one only LeaveJoint's leads on; to
  // another list of voters only EnterJoint's. One that is committed with auto_leave is left by the
  // driver.
  // Errors: as Propose; kFailedPrecondition: the last change is not committed yet, or nothing of
  //         this term is (trap 7); kInvalidArgument: no such step leads from the present one.
  Result<ProposalPosition> ProposeConfiguration(Configuration next, Payload data,
                                                MonotonicTime now);

  // True when this leader's configuration is a committed joint one that is to be left by itself:
  // propose LeaveJoint's.
  bool MustLeaveJoint() const;

  // Asks for a linearizable read; the answer comes in a Ready under `context` (not 0, not reused):
  // on the leader by lease or by a round of heartbeats, on a follower by asking the leader.
  // A request or answer lost on the way is not repeated: the caller has a deadline and asks anew.
  // Errors: kUnavailable: no leader known, or the leader has not committed in its own term yet;
  //         kResourceExhausted.
  Status RequestRead(std::uint64_t context, MonotonicTime now);

  // Starts an election, as if the timeout had passed: now, or once this node's own vote promise has
  // run out (read rule 6), never sooner. For tests and scripts.
  void Campaign(MonotonicTime now);

  // Begins to hand leadership over to `to`; kNoNode: to the voter furthest along of those that
  // answer. From now on proposals are refused and no lease holds. `to` campaigns once it has
  // everything. It ends when this node leads no more, or after election_timeout_max: then this node
  // goes on leading, without leases in this term if `to` has been told to campaign.
  // Errors: kUnavailable: not the leader, or no voter answers; kInvalidArgument: `to` leads already
  //         or is no voter; kFailedPrecondition: another transfer is under way.
  Status TransferLeadership(NodeId to, MonotonicTime now);
  // If the transfer under way does not end within election_timeout_min, this node steps down, and
  // the others hold an election. That needs no message from this node, but to save the election
  // timeout it tells one of `candidates` to campaign.
  void StepDownIfTransferFails(std::vector<NodeId> candidates);
  // To whom leadership is being handed over; kNoNode: to nobody.
  NodeId transferee() const { return transferee_; }

  // Campaigns only this long after the election timeout, so that other voters win if they can.
  void DelayCampaigns(Duration delay) { campaign_delay_ = delay; }

  // Whether every member understands Message::quiet. Initially false.
  void AllowQuiet(bool allows) { allows_quiet_ = allows; }
  // Returns a quiet group to the usual heartbeats and timeouts. Requests do that by themselves.
  void Wake(MonotonicTime now);
  // A leader sends its commit index now, instead of with the next entry or heartbeat.
  void AnnounceCommit();

  // What there is to do since the last Ready. Call while HasReady().
  bool HasReady() const;
  Ready TakeReady();

  // Ready `number` and all before it are durable. Pre: in order, each once.
  void OnPersisted(std::uint64_t number, MonotonicTime now);
  // The state machine holds everything up to `index`.
  void OnApplied(LogIndex index);
  // In the place of CoreOptions::cached_bytes_max.
  void LimitCache(std::size_t bytes) { log_.LimitCache(bytes); }
  // The answer to a FetchRequest. Empty when they could not be read (the follower is probed again).
  void OnFetched(NodeId follower, std::vector<Entry> entries, MonotonicTime now);

  // What a snapshot at `index` says of the log; empty when the log does not reach from before it to
  // there.
  std::optional<SnapshotDescriptor> DescribeAt(LogIndex index) const;
  // `snapshot` is on this node's disk for followers that need it. Replaces the one before.
  void OnSnapshotKept(SnapshotDescriptor snapshot);
  // The size of the log on disk, and of its part after that snapshot. A follower gets a recent
  // snapshot if it would otherwise begin by replaying a long log.
  void SetLogSize(std::uint64_t bytes, std::uint64_t bytes_since_snapshot);
  // Forgets the log up to `to`, or less: what a follower still needs that is being sent a snapshot
  // is kept, unless `is_forced`. Ignored when that is before the log's beginning.
  // Pre: to <= what the state machine has applied *durably*.
  void Compact(LogIndex to, bool is_forced);
  // The state of `snapshot` is on this node's disk, complete and compared with what was promised.
  // True: it takes the place of log and state, which the next Ready says; once that is durable,
  // call OnApplied with its index. False: this node has everything in it meanwhile.
  // Pre: nothing is being applied, nor will be before the next Ready is taken.
  bool InstallSnapshot(SnapshotDescriptor snapshot, MonotonicTime now);

  // What was offered cannot be had, or is not what it should be: asks for another.
  void RefuseSnapshot(const SnapshotOffer& offer);

  // The last index that may be applied: committed, and durable here.
  LogIndex ApplicableIndex() const { return log_.Applicable(); }
  // Entries [first, end) that are in memory, from `first` on, up to `bytes_max` but at least one;
  // empty when `first` is not in memory any more and has to be read from the log.
  std::vector<Entry> CachedEntries(LogIndex first, LogIndex end, std::size_t bytes_max) const {
    return log_.Cached(first, end, bytes_max);
  }
  // The size of those of the entries [first, last] that are in memory.
  std::size_t CachedBytes(LogIndex first, LogIndex last) const {
    return log_.CachedBytes(first, last);
  }
  // The term of an entry; 0 when it is not in the log.
  Term TermAt(LogIndex index) const { return log_.TermAt(index); }

  // The lease holds strictly before this time; kZero when there is none. Meaningful only together
  // with the commit index of the same moment (read rules 1 to 4).
  MonotonicTime LeaseUntil() const;
  // The caller's clock may have missed this much time since the heartbeats of the lease were sent.
  void SetMissedTime(Duration missed) { missed_time_ = missed; }
  Role role() const { return role_; }
  Term term() const { return term_; }
  NodeId leader() const { return leader_; }
  LogIndex commit_index() const { return log_.commit(); }
  // True once an entry of this leader's own term is committed (read rule 3).
  bool LeadsWithCommit() const;
  CoreStatus GetStatus() const;

 private:
  struct HardWrite {
    std::uint64_t number = 0;
    HardState state;
  };
  struct PendingRead {
    std::uint64_t context = 0;
    NodeId from;
    LogIndex index;
    std::uint64_t round = 0;  // granted once a quorum has answered this round or a later one
  };

  // core.cc
  void AdvanceTime(MonotonicTime now);
  bool IsHardStateUnwritten() const;
  // Whether term and vote of this moment, and a promise of that length, would survive a crash.
  bool IsHardStateDurable(Duration promise) const;
  Message NewMessage(MessageType type, NodeId to) const;
  void SendNow(Message message) { messages_.push_back(std::move(message)); }
  // For messages that are only true once term, vote and promise are on the disk.
  void SendOnceDurable(Message message, Duration promise);
  void TakeWrite(Ready& ready);

  // core_step.cc
  bool IsPlausible(const Message& message) const;
  // False when the message must not be handled any further.
  bool AdoptTerm(const Message& message);
  void AnswerStale(const Message& message);
  void Dispatch(Message& message);

  // membership.cc
  const Configuration& configuration() const { return configurations_.back().second; }
  // Of those that may be in force once it is known what is committed: the last committed one and
  // every later one.
  std::span<const std::pair<LogIndex, Configuration>> LiveConfigurations() const;
  void OnConfigurationChanged();
  void TakeConfiguration(LogIndex index, const Configuration& configuration);
  void ForgetConfigurationsFrom(LogIndex index);

  // snapshots.cc
  // Whether a follower that has `snapshot` can go on with this log.
  bool ReachesLog(const std::optional<SnapshotDescriptor>& snapshot) const;
  bool NeedsSnapshot(const Progress& follower) const;
  bool MayOfferKept(const Progress& follower) const;
  void OfferSnapshot(Progress& follower);
  void OnSnapshotRequest(Message& message);
  void OnSnapshotResponse(const Message& message);

  // election.cc
  Role PassiveRole() const;
  bool MayCampaign() const;
  bool HasLogToLead(const Message& request) const;
  bool IsSticky() const;
  MonotonicTime QuorumContact() const;
  void SetTerm(Term term, NodeId vote);
  void ResetElectionTimer();
  void BecomeFollower(Term term, NodeId leader);
  void StartPreVote();
  // `is_transfer`: the leader has asked for it.
  void StartElection(bool is_transfer);
  void BecomeLeader();
  void AskForVotes(MessageType type, Term term, bool is_transfer);
  void RecordVote(NodeId from, bool granted);
  void OnPreVoteRequest(const Message& message);
  void OnPreVoteResponse(const Message& message);
  void OnVoteRequest(const Message& message);
  void OnVoteResponse(const Message& message);
  void CountOwnVoteIfDurable();

  // replication.cc
  Progress* FindProgress(NodeId node);
  const Progress* FindProgress(NodeId node) const;
  void RebuildProgress();
  Status CheckMayPropose(std::size_t bytes) const;
  void AppendAsLeader(EntryType type, Payload data,
                      std::shared_ptr<const Configuration> configuration = nullptr,
                      FeatureLevel level = kFeatureLevelMin);
  void AppendToLog(Entry entry);
  void TruncateLog(LogIndex from);
  void CommitTo(LogIndex index);
  void CommitByCounting();
  void OnAppendResponse(const Message& message);
  bool MayDeferEntries(const Progress& follower) const;
  void SendAppends();
  void SendEntries(Progress& follower);
  void SendAppend(Progress& follower, std::vector<Entry> entries);
  void NoteIfSendable(const Progress& follower);

  // follower.cc
  bool FollowLeader(NodeId leader);
  void OnAppendRequest(Message& message);
  // False when the entries contradict what is settled; nothing was done then.
  bool AppendFromLeader(std::vector<Entry>& entries, std::size_t skip, bool& appended);
  void Refuse(const Message& message);
  void Acknowledge();
  void OnHeartbeatRequest(const Message& message);

  // read_index.cc
  void OnHeartbeatResponse(const Message& message);
  void BroadcastHeartbeats();
  bool IsReadRoundDue() const;
  void StartReadRound();
  void ConfirmReads();
  void Grant(const PendingRead& read);
  void FailPendingReads();
  void FailForwardedReads();
  void OnReadIndexRequest(const Message& message);
  void OnReadIndexResponse(const Message& message);

  // transfer.cc
  NodeId ChooseTransferee() const;  // kNoNode: no voter answers
  void TellTransfereeIfLevel();
  void StepDown();
  void ForgetTransfer();
  void OnTimeoutNow(const Message& message);

  // quiet.cc
  bool MayGoQuiet() const;
  MonotonicTime HeartbeatAfter(Duration interval) const;
  void FollowQuietly(Duration quiet);

  const CoreOptions options_;
  Random random_;
  MonotonicTime now_;

  // What must survive a crash, as of memory, as last handed out, and as known to be on the disk.
  Term term_;
  NodeId vote_;
  Duration promise_;
  HardState written_;
  HardState durable_;
  std::deque<HardWrite> hard_writes_;
  RaftLog log_;
  // The one at the log's beginning and every later one: each takes effect at its own index.
  std::vector<std::pair<LogIndex, Configuration>> configurations_;
  std::optional<SnapshotDescriptor> kept_snapshot_;  // the newest on this node's disk
  bool is_log_long_ = false;
  bool is_kept_snapshot_old_ = false;
  MonotonicTime restored_promise_until_;

  Role role_ = Role::kFollower;
  NodeId leader_;
  MonotonicTime election_deadline_;
  Duration campaign_delay_{0};
  MonotonicTime sticky_until_;
  bool allows_quiet_ = false;
  MonotonicTime active_at_;
  // On a leader: when the next heartbeat is due. On a follower: when it is overdue.
  MonotonicTime quiet_until_;

  // (Pre-)candidate.
  std::vector<std::pair<NodeId, bool>> votes_;

  // Follower, all of this term: how far the log is known to agree with the leader's, what the
  // leader has committed, and the acknowledgement it still waits for.
  LogIndex matched_;
  LogIndex leader_commit_;
  bool ack_due_ = false;
  std::optional<LogIndex> last_acked_;
  std::deque<std::uint64_t> forwarded_reads_;

  // Leader.
  std::vector<Progress> followers_;  // ascending; every member but this node
  MonotonicTime heartbeat_due_;
  std::size_t uncommitted_bytes_ = 0;
  bool appends_due_ = false;
  bool heartbeats_due_ = false;
  std::deque<PendingRead> pending_reads_;  // ascending by round
  std::uint64_t read_round_ = 0;           // the last one started
  std::uint64_t confirmed_round_ = 0;
  NodeId transferee_;  // leadership is being handed to it; kNoNode: to nobody
  bool has_told_transferee_ = false;
  bool steps_down_at_deadline_ = false;
  std::vector<NodeId> step_down_candidates_;
  MonotonicTime transfer_deadline_;
  bool gave_up_leases_ = false;  // for the rest of this term
  Duration missed_time_{0};

  // The next Ready.
  std::uint64_t last_ready_ = 0;
  std::uint64_t last_persisted_ = 0;
  std::vector<Message> messages_;
  std::vector<Message> messages_after_persist_;
  std::vector<ReadGrant> reads_;
  std::vector<std::uint64_t> failed_reads_;
  std::vector<FetchRequest> fetches_;
  std::optional<SnapshotOffer> offer_;
  std::optional<SnapshotDescriptor> install_;
  std::optional<SnapshotDescriptor> compact_;
};

}  // namespace seshat
