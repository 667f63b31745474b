// Who waits for the log: linearizable reads, for a read index and then for its entry to be applied;
// and whoever wants more followers than a majority to hold an entry.
//
// Reads that wait when the driver comes round share one round, so the cost of a round does not grow
// with the number of readers. A round that gets no answer is asked again under a new context; an
// answer to any of its contexts serves, because each was asked after all its reads had begun.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "driver/group_context.h"

namespace seshat {

// Threads: owned by the group's raft executor, except where marked.
class ReadQueue {
 public:
  explicit ReadQueue(GroupContext& group);

  // See GroupDriver. Any thread.
  void RequestRead(UniqueFunction<void(Result<ReadPermit>)> done);
  bool TryLeaseRead(ReadPermit& permit) const;
  std::size_t count() const { return count_.load(std::memory_order_relaxed); }

  void Add(PendingRead read) { waiting_.push_back(std::move(read)); }
  // Starts a round for what waits, and asks again what got no answer.
  void Ask(MonotonicTime now);
  // Asks again at the next chance: the leader is a new one.
  void OnLeaderKnown();
  // Takes the core's answers to rounds.
  void OnReady(const Ready& ready, MonotonicTime now);
  // Calls back the reads that can be served, and those that have timed out.
  void Poll(MonotonicTime now);
  void FailAll(const Error& why);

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
  void OnFailed(std::uint64_t context, MonotonicTime now);

  GroupContext& group_;
  std::atomic<std::size_t> count_{0};  // including those in the inbox
  std::uint64_t next_context_;
  std::vector<PendingRead> waiting_;
  std::vector<Round> rounds_;
  std::vector<Granted> granted_;
};

// Threads: owned by the group's raft executor, except Submit.
class ReplicationWaits {
 public:
  // See GroupDriver::WhenReplicated.
  void Submit(GroupContext& group, ReplicationWait wait);
  void Add(ReplicationWait wait);
  bool empty() const { return waits_.empty(); }

  // Each of these calls back the waits that are over.
  void Poll(const Core& core, MonotonicTime now);
  // `held`: for each other voter, up to where it is known to hold the log.
  void OnProgress(const std::vector<LogIndex>& held, MonotonicTime now);
  void FailAll(const Error& why);

  MonotonicTime NextDeadline() const { return next_deadline_; }

 private:
  std::atomic<std::size_t> count_{0};  // including those in the inbox
  std::vector<ReplicationWait> waits_;
  MonotonicTime next_deadline_ = kNever;
  // With nothing new since the last look there is nothing to look for.
  std::vector<LogIndex> held_before_;
  bool has_new_ = false;
};

}  // namespace seshat
