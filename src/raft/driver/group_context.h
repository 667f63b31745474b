// What the parts of one group's driver have in common: its configuration, its core, and the inbox
// through which other threads reach the raft executor. Each part keeps its own state.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "driver/driver_telemetry.h"
#include "driver/group_time.h"
#include "seshat/base/mutex.h"
#include "seshat/raft/core.h"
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
  struct Describe {
    LogIndex index;
    UniqueFunction<void(std::optional<SnapshotDescriptor>)> done;
  };

  std::vector<Message> messages;
  std::size_t message_bytes = 0;
  std::vector<Proposal> proposals;
  MonotonicTime proposals_since;  // when the first of them arrived
  bool is_gathering = false;      // they wait for a larger batch
  std::vector<PendingRead> reads;
  std::vector<ReplicationWait> replication_waits;
  std::vector<Persisted> persisted;
  std::vector<Applied> applied;
  std::vector<Fetched> fetched;
  std::optional<std::vector<Entry>> loaded;  // from the log, to be applied
  std::vector<Transfer> transfers;
  std::vector<MemberChange> member_changes;
  std::vector<Describe> describes;
  std::optional<SnapshotDescriptor> kept;
  std::optional<Result<std::shared_ptr<IncomingState>>> fetched_state;
  bool is_reopened = false;  // the state machine uses the installed snapshot
  bool campaigns = false;
  std::size_t news = 0;  // arrivals other than plain heartbeats
};

// Threads: thread-safe.
class GroupInbox {
 public:
  enum class Urgency {
    kNow,       // run the cycle on this thread if the raft executor is idle
    kBatched,   // post it, so that later arrivals share it
    kGathered,  // as kBatched, but no cycle while GroupEvents::is_gathering
  };

  // `schedule_cycle` is called once for each Take that is needed.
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
  }

  // Calls `fill` on the events, under the lock, and schedules a cycle. False if it is not open.
  template <typename Fill>
  bool Enqueue(Urgency urgency, Fill fill) {
    {
      const MutexLock lock(mutex_);
      if (state_ != State::kOpen) return false;
      ++events_.news;
      fill(events_);
      if (urgency == Urgency::kGathered && events_.is_gathering) return true;
      if (std::exchange(is_cycle_scheduled_, true)) return true;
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

  GroupEvents Take() {
    const MutexLock lock(mutex_);
    is_cycle_scheduled_ = false;
    return std::exchange(events_, GroupEvents());
  }
  // Returns the proposals of `taken` to the front of the inbox, without scheduling a cycle.
  void PutBack(GroupEvents& taken, bool is_gathering) {
    const MutexLock lock(mutex_);
    for (Proposal& later : events_.proposals) taken.proposals.push_back(std::move(later));
    events_.proposals = std::move(taken.proposals);
    events_.proposals_since = taken.proposals_since;
    events_.is_gathering = is_gathering;
  }

 private:
  enum class State { kNew, kOpen, kClosed };

  UniqueFunction<void(Urgency)> schedule_cycle_;
  Mutex mutex_;
  State state_ SESHAT_GUARDED_BY(mutex_) = State::kNew;
  GroupEvents events_ SESHAT_GUARDED_BY(mutex_);
  bool is_cycle_scheduled_ SESHAT_GUARDED_BY(mutex_) = false;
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

  const GroupId id;
  const GroupDriverOptions options;
  const GroupPorts ports;
  mutable GroupTime time;
  Core core;
  GroupInbox inbox;
  GroupView view = {};
  std::unique_ptr<DriverGauges> gauges = {};  // null without metrics
  std::weak_ptr<void> driver = {};            // set before the inbox is opened
};

}  // namespace seshat
