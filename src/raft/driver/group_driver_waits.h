// Who waits for the log: linearizable reads, for a read index and then for its entry to be applied;
// and whoever wants more followers than a majority to hold an entry.
//
// Reads that wait when the driver comes round share one round, so the cost of a round does not grow
// with the number of readers. A round that gets no answer is asked again under a new context; an
// answer to any of its contexts serves, because each was asked after all its reads had begun.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/raft/core.h"
#include "seshat/raft/group_driver.h"

namespace seshat {

using ReadDone = UniqueFunction<void(Result<ReadPermit>)>;

struct PendingRead {
  ReadDone done;
  MonotonicTime deadline;
};

// Threads: owned by the group's raft executor. The caller bounds how many reads wait.
class ReadQueue {
 public:
  // `first_context`: one that no earlier run of this node used, lest a late answer to that run be
  // taken for one to this.
  ReadQueue(Duration retry, std::uint64_t first_context)
      : retry_(retry), next_context_(first_context) {}

  void Add(PendingRead read) { waiting_.push_back(std::move(read)); }
  // Starts a round for what waits, and asks again what got no answer.
  void Ask(Core& core, MonotonicTime now);
  // Asks again at the next chance: the leader is a new one.
  void OnLeaderKnown();
  // `leader_time`: by which the reads are to be judged.
  void OnGranted(const ReadGrant& grant, UnixMillis leader_time);
  void OnFailed(std::uint64_t context, MonotonicTime now);

  // Each of these moves out the reads that are over; the caller calls them back.
  struct Finished {
    ReadDone done;
    Result<ReadPermit> result;
  };
  std::vector<Finished> TakeServable(LogIndex applied);
  std::vector<Finished> TakeExpired(MonotonicTime now);
  std::vector<Finished> TakeAll(const Error& why);

  MonotonicTime NextDeadline() const;

 private:
  // More in flight would only make the rounds smaller.
  static constexpr std::size_t kRoundsMax = 4;

  struct Round {
    std::vector<PendingRead> reads;
    std::vector<std::uint64_t> contexts;
    MonotonicTime ask_at;
  };
  struct Granted {
    std::vector<PendingRead> reads;
    LogIndex index;
    UnixMillis leader_time;
  };
  std::vector<Round>::iterator FindRound(std::uint64_t context);

  const Duration retry_;
  std::uint64_t next_context_;
  std::vector<PendingRead> waiting_;
  std::vector<Round> rounds_;
  std::vector<Granted> granted_;
};

struct ReplicationWait {
  LogIndex index;
  std::size_t wanted = 0;
  MonotonicTime until;
  UniqueFunction<void(Result<std::size_t>)> done;
};

// Threads: owned by the group's raft executor. The caller bounds how many wait.
class ReplicationWaits {
 public:
  void Add(ReplicationWait wait);
  bool empty() const { return waits_.empty(); }

  // Each of these moves out the waits that are over; the caller calls them back.
  struct Finished {
    UniqueFunction<void(Result<std::size_t>)> done;
    Result<std::size_t> result;
  };
  // `held`: for each other voter, up to where it is known to hold the log.
  std::vector<Finished> TakeFinished(const std::vector<LogIndex>& held, MonotonicTime now);
  std::vector<Finished> TakeAll(const Error& why);

  MonotonicTime NextDeadline() const { return next_deadline_; }

 private:
  std::vector<ReplicationWait> waits_;
  MonotonicTime next_deadline_ = kNever;
  // With nothing new since the last look there is nothing to look for.
  std::vector<LogIndex> held_before_;
  bool has_new_ = false;
};

}  // namespace seshat
