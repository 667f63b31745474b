// What the parts of one group's driver have in common: its configuration, its core, and the inbox
// through which other threads reach the raft executor. Each part keeps its own state.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "driver/driver_telemetry.h"
#include "driver/group_time.h"
#include "seshat/base/mutex.h"
#include "seshat/raft/core.h"
#include "seshat/raft/fitness_monitor.h"
#include "seshat/raft/group_driver.h"

namespace seshat {

struct PendingRead {
  UniqueFunction<void(Result<ReadPermit>)> done;
  MonotonicTime deadline;
};

struct ReplicationWait {
  LogIndex index;
  std::size_t wanted = 0;
  MonotonicTime until;
  UniqueFunction<void(Result<std::size_t>)> done;
};

// Everything that has arrived since the last cycle.
struct GroupEvents {
  struct Persisted {
    std::uint64_t number = 0;  // of a Ready
    MonotonicTime at;
  };
  struct Applied {
    LogIndex index = {};
    std::size_t proposals = 0;  // to be released from the budget
    std::size_t proposal_bytes = 0;
    MonotonicTime dispatched_at = {};  // to the apply executor
  };
  struct Fetched {
    NodeId follower;
    Term term;  // in which the entries were requested
    std::vector<Entry> entries;
  };
  struct Transfer {
    NodeId to;
    UniqueFunction<void(Status)> done;
    TransferReason reason = TransferReason::kRequest;
  };
  struct MemberChange {
    Configuration target;  // not joint
    UniqueFunction<void(Status)> done;
  };
  struct Hold {
    Duration timeout{0};
    UniqueFunction<void(std::optional<HeldLog>)> done;
  };
  struct Describe {
    LogIndex index;
    UniqueFunction<void(std::optional<SnapshotDescriptor>)> done;
  };

  std::vector<Message> messages;
  std::size_t message_bytes = 0;
  std::vector<Proposal> proposals;
  MonotonicTime proposals_since;  // when the first of them arrived
  std::vector<PendingRead> reads;
  std::vector<ReplicationWait> replication_waits;
  std::vector<Persisted> persisted;
  std::vector<Applied> applied;
  std::vector<Fetched> fetched;
  std::optional<std::vector<Entry>> loaded;  // from the log, to be applied
  std::vector<Transfer> transfers;
  std::vector<MemberChange> member_changes;
  std::vector<Describe> describes;
  std::vector<Hold> holds;
  std::optional<SnapshotDescriptor> kept;
  std::optional<Result<std::shared_ptr<IncomingState>>> fetched_state;
  bool is_reopened = false;  // the state machine uses the installed snapshot
  bool campaigns = false;
  bool wakes = false;
  bool announces_commit = false;
  std::size_t news = 0;  // arrivals other than plain heartbeats
};

// Threads: thread-safe.
class GroupInbox {
 public:
  enum class Urgency {
    kNow,      // run the cycle when this thread's turn ends, here if the raft executor is idle
    kBatched,  // post it
  };

  // `schedule_cycle` is called for each arrival until a cycle is claimed.
  explicit GroupInbox(UniqueFunction<void(Urgency)> schedule_cycle)
      : schedule_cycle_(std::move(schedule_cycle)) {}

  // False if it has been opened or closed before.
  bool Open() {
    const MutexLock lock(mutex_);
    if (state_ != State::kNew) return false;
    state_ = State::kOpen;
    return true;
  }
  void Close() {
    const MutexLock lock(mutex_);
    state_ = State::kClosed;
    MoveGathered();
  }

  // Calls `fill` on the events, under the lock, and schedules a cycle. False if it is not open.
  template <typename Fill>
  bool Enqueue(Urgency urgency, Fill fill) {
    {
      const MutexLock lock(mutex_);
      if (state_ != State::kOpen) return false;
      ++events_.news;
      fill(events_);
      if (cycle_ == Cycle::kClaimed) return true;
      cycle_ = Cycle::kNeeded;
    }
    schedule_cycle_(urgency);
    return true;
  }
  // Moves `event` to the end of `list`. False if it is not open: `event` is left untouched.
  template <typename Event>
  bool Push(std::vector<Event> GroupEvents::* list, Event& event, Urgency urgency = Urgency::kNow) {
    return Enqueue(urgency,
                   [&](GroupEvents& events) { (events.*list).push_back(std::move(event)); });
  }

  // Holds `proposals` back until ReleaseGathered. Returns whether they are the first ones held, or
  // nothing if the inbox is not open: then they are left untouched.
  std::optional<bool> Gather(std::span<Proposal> proposals, MonotonicTime now) {
    const MutexLock lock(mutex_);
    if (state_ != State::kOpen) return std::nullopt;
    const bool is_first = gathered_.empty();
    if (is_first) gathered_since_ = now;
    std::ranges::move(proposals, std::back_inserter(gathered_));
    return is_first;
  }
  void ReleaseGathered() {
    Enqueue(Urgency::kNow, [this](GroupEvents&) SESHAT_REQUIRES(mutex_) { MoveGathered(); });
  }

  // True if events wait and nobody has claimed their cycle: the caller must have it run.
  bool ClaimCycle() {
    const MutexLock lock(mutex_);
    if (cycle_ != Cycle::kNeeded) return false;
    cycle_ = Cycle::kClaimed;
    return true;
  }
  GroupEvents Take() {
    const MutexLock lock(mutex_);
    cycle_ = Cycle::kNone;
    return std::exchange(events_, GroupEvents());
  }
  // Returns the proposals of `taken` to the front of the inbox, without scheduling a cycle.
  void PutBack(GroupEvents& taken) {
    const MutexLock lock(mutex_);
    for (Proposal& later : events_.proposals) taken.proposals.push_back(std::move(later));
    events_.proposals = std::move(taken.proposals);
    events_.proposals_since = taken.proposals_since;
  }

 private:
  enum class State { kNew, kOpen, kClosed };
  enum class Cycle { kNone, kNeeded, kClaimed };

  void MoveGathered() SESHAT_REQUIRES(mutex_) {
    if (events_.proposals.empty()) {
      events_.proposals_since = gathered_since_;
      return events_.proposals.swap(gathered_);
    }
    std::ranges::move(gathered_, std::back_inserter(events_.proposals));
    gathered_.clear();
  }

  UniqueFunction<void(Urgency)> schedule_cycle_;
  Mutex mutex_;
  State state_ SESHAT_GUARDED_BY(mutex_) = State::kNew;
  GroupEvents events_ SESHAT_GUARDED_BY(mutex_);
  Cycle cycle_ SESHAT_GUARDED_BY(mutex_) = Cycle::kNone;
  std::vector<Proposal> gathered_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime gathered_since_ SESHAT_GUARDED_BY(mutex_);
};

// Threads: `core` is owned by the raft executor. The rest is immutable or thread-safe.
struct GroupContext {
  // A pointer to a part of the driver that keeps the whole driver alive, for posted tasks.
  template <typename Part>
  std::shared_ptr<Part> Share(Part* part) const {
    return {driver.lock(), part};
  }
  // This group's part of a limit that GroupPorts::sharing_groups divide evenly.
  std::uint64_t PartOf(std::uint64_t bytes) const {
    if (ports.sharing_groups == nullptr) return bytes;
    return bytes / std::max<std::size_t>(ports.sharing_groups->load(std::memory_order_relaxed), 1);
  }
  bool IsLeader() const { return core.role() == Role::kLeader; }
  MonotonicTime Now() const { return ports.clock->Now(); }
  // This node's reading for GroupTime::OnWallClock. A known lag must not count as downtime.
  UnixMillis WallReading() const {
    const bool may_set_time = ports.fitness != nullptr && time.Current(Now()).value == 0;
    return may_set_time ? ports.fitness->WallClockLessLag(id) : ports.clock->WallNow();
  }

  const GroupId id;
  const GroupDriverOptions options;
  const GroupPorts ports;
  mutable GroupTime time;
  Core core;
  GroupInbox inbox;
  GroupView view = {};
  std::atomic<std::int64_t> lease_until_wall_ms{0};  // published with the view's lease
  std::unique_ptr<DriverGauges> gauges = {};         // null without metrics
  std::weak_ptr<void> driver = {};                   // set before the inbox is opened
};

}  // namespace seshat
