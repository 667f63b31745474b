// GroupDriver: the I/O around one group's Core.
//
// It drains the proposal queue into one stamped entry, writes what the core asks for, sends what
// may be sent, applies what has committed, and answers reads. Everything runs on ports, so the same
// driver runs on threads in a node and on one simulated thread in sim/.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "seshat/base/entry_rules.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/fatal.h"
#include "seshat/ports/log_store.h"
#include "seshat/ports/metrics.h"
#include "seshat/ports/snapshot_store.h"
#include "seshat/ports/tracer.h"
#include "seshat/ports/transport.h"
#include "seshat/raft/core_values.h"
#include "seshat/raft/impairment.h"
#include "seshat/raft/state_machine.h"

namespace seshat {

class ControlBatcher;
class FitnessMonitor;
class HeartbeatRepeater;
class LogRetention;
class ProposalGatherer;

struct SnapshotFetchOptions {
  Duration call_timeout = std::chrono::seconds(10);  // of one chunk
  Duration retry_delay = std::chrono::milliseconds(200);
  Duration give_up_after = std::chrono::seconds(30);  // without a chunk
  // Until the next is begun after one that failed, as for a full disk: it would fail again at once.
  Duration pause_after_failure = std::chrono::seconds(5);
};

// Why a leader hands over.
enum class TransferReason { kRequest, kStopping, kLeaving, kSlowDisk, kLowSpace, kPacketLoss };

struct Proposal {
  std::string command;
  std::unique_ptr<ProposalWaiter> waiter;
  TraceContext trace = {};
};

struct GroupDriverOptions {
  CoreOptions core;
  std::size_t proposals_max = 10'000;         // queued, in the log or being applied
  std::size_t proposal_bytes_max = 64 << 20;  // likewise
  std::size_t messages_max = 10'000;          // of peers, waiting to be handled; more are dropped
  std::size_t message_bytes_max = 64 << 20;   // likewise
  // An entry cannot be split when it is applied, so this bounds what one batch of it touches.
  std::size_t entry_commands_max = 1024;
  std::size_t entry_bytes_max = 1 << 20;  // a batch is closed beyond it; one command may exceed it
  std::size_t apply_bytes_max = 4 << 20;  // handed to the state machine at once
  std::size_t reads_max = 100'000;        // waiting for a read index
  Duration read_timeout = std::chrono::seconds(5);
  Duration read_retry = std::chrono::milliseconds(250);  // a lost read index request is asked again
  // Of the log, kept behind a snapshot for followers that are slow; and what no follower that is
  // being sent a snapshot may make it exceed.
  std::uint64_t log_tail_bytes = std::uint64_t{256} << 20;
  std::uint64_t log_bytes_max = std::uint64_t{1} << 30;
  SnapshotFetchOptions snapshot_fetch;
  // How long a leader that was deposed waits to learn what became of its proposals before it calls
  // their outcome unknown.
  Duration outcome_wait = std::chrono::seconds(1);
  // A thread that is behind by more than this counts as hung instead of busy, and no longer keeps
  // timeouts from expiring.
  Duration stall_max = std::chrono::seconds(10);
};

// What the read fast path and the router need, readable from any thread without a lock.
// Writers publish in this order: commit, then lease; so a reader that sees a lease sees at least
// the commit index it was granted with.
// Threads: thread-safe.
struct GroupView {
  std::atomic<std::uint64_t> leader{0};  // NodeId; 0: unknown
  std::atomic<std::uint64_t> term{0};
  std::atomic<std::uint64_t> commit{0};
  std::atomic<std::uint64_t> applied{0};
  std::atomic<std::int64_t> lease_until_ns{0};  // MonotonicTime; 0: none
  std::atomic<bool> is_leader{false};
  std::atomic<bool> is_handing_over{false};
  std::atomic<Impairment> impairment{Impairment::kNone};  // of this node
};

// A snapshot that is being fetched from a leader.
struct FetchStatus {
  LogIndex index;
  std::uint64_t keys = 0;           // of the whole
  std::uint64_t rows_received = 0;  // one more than keys at the end: the group's own row
  std::uint64_t bytes_received = 0;

  bool operator==(const FetchStatus&) const = default;
};

struct GroupStatus {
  GroupId group;
  CoreStatus core;
  LogIndex applied_index;
  std::size_t proposals_in_flight = 0;
  std::size_t reads_waiting = 0;
  std::uint64_t log_size_bytes = 0;
  LogIndex snapshot_index;  // of the newest snapshot here, own or installed
  std::uint64_t entries_since_snapshot = 0;
  std::uint64_t log_bytes_since_snapshot = 0;
  std::optional<FetchStatus> fetching;
  std::uint64_t snapshots_installed = 0;  // since start
  Duration log_sync{0};                   // FitnessMonitor::sync_latency
  UnixMillis time;                        // the group's; 0 while this node does not know it
  bool has_quorum = false;                // leader: a quorum answers; others: a leader is known
  LogIndex known_commit;  // the highest commit index heard of from the leader: lag = this - applied
  // The first one heard of since the start. Before it is applied here, few entries may be missing
  // and yet much data: what brings them may be a snapshot that has not been offered yet.
  LogIndex commit_at_start;
  // The time that clients see, minus this node's wall clock. 0 while it is not known.
  std::int64_t clock_skew_ms = 0;
  // Leader only: the wall clocks of a majority, minus the group's stamp.
  std::optional<std::int64_t> measured_offset_ms = {};
};

// What happens to a snapshot that a leader has offered, for the log.
struct SnapshotEvent {
  enum class Kind { kFetching, kInstalled, kFailed };
  Kind kind = Kind::kFetching;
  GroupId group;
  NodeId from;
  LogIndex index;
  std::string why;  // kFailed
};

struct GroupPorts {
  Executor* raft = nullptr;   // runs the core
  Executor* apply = nullptr;  // runs the state machine; may block on the disk
  // Reads old log records for slow followers; may block; many groups may share one. Null: `apply`
  // does it.
  Executor* log_reader = nullptr;
  Clock* clock = nullptr;
  LogStore* log = nullptr;
  // Snapshots, and where what is slow is done for them. Null: the log is never cut, and a snapshot
  // that a leader offers is not taken.
  SnapshotStore* snapshots = nullptr;
  Executor* snapshot_worker = nullptr;
  // Called on the raft executor; must not block. May be empty.
  std::function<void(const SnapshotEvent&)> on_snapshot = {};
  const FitnessMonitor* fitness = nullptr;  // null: every node counts as fit
  Transport* transport = nullptr;
  // Takes the messages of Channel::kControl. Null: `transport` does.
  ControlBatcher* control = nullptr;
  HeartbeatRepeater* repeater = nullptr;  // may be null
  // While this time is in the past, messages of peers may wait unread. Null: they never do.
  const std::atomic<MonotonicTime>* input_current_until = nullptr;
  // Of all groups of the node. Null: this group has its own.
  std::shared_ptr<ProposalGatherer> gatherer = {};
  // How many groups share cached_bytes_max and log_tail_bytes evenly. Null: they are this group's.
  const std::atomic<std::size_t>* sharing_groups = nullptr;
  // The rules of new entries. Called on the raft executor; must not block. Empty: the defaults.
  std::function<EntryRules()> entry_rules = {};
  // Whether a follower may let committed entries wait briefly, to apply them together. It never
  // does while a read waits. Called on the raft executor; must not block. Empty: it may not.
  std::function<bool()> may_delay_apply = {};
  bool may_go_quiet = false;                              // when it is idle
  const std::atomic<std::size_t>* cache_bytes = nullptr;  // lowers cached_bytes_max; may be null
  LogRetention* retention = nullptr;                      // null: no archive needs the log
  FatalHandler* fatal = nullptr;
  Metrics* metrics = nullptr;  // null: none are kept
  Tracer* tracer = nullptr;    // null: nothing is traced
};

// A grant to read: everything acknowledged before the request is applied here.
struct ReadPermit {
  UnixMillis leader_time;  // the leader's stamp: what TTL and expiry are judged by
  LogIndex applied;        // at least the read index
};

// A replica's term and, if it leads, the end of its log.
struct HeldLog {
  Term term;
  LogIndex index = {};  // of the last entry, which may be uncommitted; 0 unless it leads
  Configuration configuration = {};
};

// Threads: thread-safe, except Start, Stop and BeginStop. Callbacks run on the raft or apply
// executor, refusals also inside the call itself. The raft executor may run on the thread that
// brings it work, at the end of its Turn or else at once: call Propose, RequestRead and OnMessages
// without a lock that a callback may want.
class GroupDriver {
 public:
  // Loads the group from `ports.log`. Pre: the group exists there.
  // Errors: kCorruption when its rows or entries do not decode or do not fit together,
  //         kFailedPrecondition when a newer release wrote them (both name the record).
  // Lifetime: ports and state machine outlive the driver.
  static Result<std::shared_ptr<GroupDriver>> Open(GroupId group, const GroupDriverOptions& options,
                                                   const GroupPorts& ports,
                                                   std::unique_ptr<StateMachine> state_machine);
  // Without Stop it drops what waits, uncalled: only a simulated crash may do that.
  virtual ~GroupDriver() = default;

  // Before Start every request is refused and every message dropped.
  virtual void Start() = 0;
  // Fails what is waiting (queued: not applied; in the log: outcome unknown), then waits for the
  // executors to have let go. Entries already on their way into the state machine are applied and
  // answered. No callback runs afterwards. Pre: called from none of the executors.
  void Stop();
  // The same without waiting: `done` runs on the last executor to let go.
  virtual void BeginStop(UniqueFunction<void()> done) = 0;

  // Queues commands; those that are gathered together share one entry, in order.
  // Refusals reach the waiters, at once or later; never both a refusal and a result. When the
  // bound is reached in the middle, all that follow are refused too: order is kept.
  virtual void Propose(std::vector<Proposal> proposals) = 0;

  // Calls back when a linearizable read may be served here, or with an error: kUnavailable (no
  // leader, or no answer within read_timeout), kResourceExhausted, kCancelled. Requests that wait
  // share one round.
  virtual void RequestRead(UniqueFunction<void(Result<ReadPermit>)> done) = 0;

  // The fast path: a permit if, at a clock reading taken now, the lease holds and everything
  // committed is applied (read rules 1 and 2). Any thread.
  virtual bool TryLeaseRead(ReadPermit& permit) const = 0;

  // Runs `done` on the apply executor once something past `index` is applied (at once if so), when
  // the driver stops, or early when reads_max wait already: look again before relying on it. Inside
  // the call when it does not run.
  virtual void WhenAppliedPast(LogIndex index, UniqueFunction<void()> done) = 0;

  // Calls back once `wanted` voters other than this node are known to hold the log up to `index` on
  // disk, at `until`, or on the first look after it; with how many do. For an index below a
  // permit's `applied`, so that a majority holds it already.
  // Errors: kUnavailable: this node does not lead, or not any more; kResourceExhausted: reads_max
  //         wait already; kCancelled.
  virtual void WhenReplicated(LogIndex index, std::size_t wanted, MonotonicTime until,
                              UniqueFunction<void(Result<std::size_t>)> done) = 0;

  // Reports where the log ends, and appends no proposals for `timeout` or until the next call.
  // They wait, and are not refused. A quiet group stays quiet. `done` gets nothing if the driver
  // does not run.
  virtual void HoldLog(Duration timeout, UniqueFunction<void(std::optional<HeldLog>)> done) = 0;

  // Asks for votes without waiting for the election timeout. Promises are kept.
  virtual void Campaign() = 0;
  // A peer may have failed: if the group is quiet, it returns to the usual timeouts.
  virtual void Wake() = 0;
  // For an entry that a follower's client waits for: see Core::AnnounceCommit.
  virtual void AnnounceCommit() = 0;

  // Hands leadership over to `to`; kNoNode: to whom it suits best. `done` is told when this node
  // leads no more, or why it still does: errors of Core::TransferLeadership; kUnavailable also when
  // the other did not take over in time. Meanwhile writes are refused, untouched.
  virtual void TransferLeadership(NodeId to, UniqueFunction<void(Status)> done,
                                  TransferReason reason = TransferReason::kRequest) = 0;

  // Makes these the group's members (ascending, no node in both lists), through a joint
  // configuration when voters change. `done` is told when that is committed, or why it is not:
  // kUnavailable: this node does not lead, or leads no more: the change may yet happen;
  // kFailedPrecondition: another change is under way, or the leader is too new;
  // kInvalidArgument: no voters. Learners that are to become voters should have caught up.
  virtual void ChangeMembers(std::vector<NodeId> voters, std::vector<NodeId> learners,
                             UniqueFunction<void(Status)> done) = 0;

  // What `view`, of this group's state, amounts to. May block. Errors: see StateMachine.
  virtual Result<StateFacts> Describe(const StateView& view) const = 0;
  // What a snapshot at `index` says of the log. `done` runs on the raft executor. When the driver
  // is stopping it is told nothing, perhaps inside the call.
  virtual void DescribeAt(LogIndex index,
                          UniqueFunction<void(std::optional<SnapshotDescriptor>)> done) = 0;
  // Where the state machine stood when the driver was opened.
  virtual LogIndex AppliedAtOpen() const = 0;
  // `snapshot` is on this node's disk, for good: it is offered to followers that need it, and the
  // log is cut up to it but for a tail.
  virtual void OnSnapshotKept(SnapshotDescriptor snapshot) = 0;

  // Peers' messages for this group, in the order they came.
  virtual void OnMessages(std::vector<Message> messages) = 0;

  // The leader's current stamp, by this node's reckoning; never goes back.
  virtual UnixMillis CurrentStamp() const = 0;

  virtual const GroupView& view() const = 0;
  // A recent, consistent picture for operators and CLUSTER commands; at most ~100 ms old. After
  // shard 1, what heartbeats alone change (contacts, times) is up to a second old.
  virtual GroupStatus GetStatus() const = 0;
  // Calls `listener` on the raft executor when leadership or term changes. Set before Start.
  virtual void OnLeadershipChange(UniqueFunction<void(bool is_leader, Term term)> listener) = 0;
  // False after a start, until a peer or the wall clocks have set the group's time. CurrentStamp
  // may lag by the whole downtime until then.
  virtual bool KnowsTime() const = 0;
};

}  // namespace seshat
