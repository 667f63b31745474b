// ProposalGatherer: decides when the proposals that wait on this node enter their groups' logs.
//
// Each batch costs every node a sync, messages and wake-ups, whatever groups it is for. So a batch
// waits briefly until it is as large as all others in flight together. Many clients then share few
// batches, and one or two clients never wait.
//
// Each group in a batch also costs every node an entry. While the node is short of processor time
// and proposals keep arriving, a batch waits longer, until its entries have several commands each.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"

namespace seshat {

// It only counts: the proposals stay with their groups.
// Threads: thread-safe. Lifetime: owned by a shared_ptr.
class ProposalGatherer : public std::enable_shared_from_this<ProposalGatherer> {
 public:
  // Less than a round takes where it matters, and more than one between processes of one machine.
  static constexpr Duration kWait = std::chrono::milliseconds(1);
  static constexpr Duration kCongestedWaitMax = std::chrono::milliseconds(3);
  static constexpr std::size_t kCongestedEntryCommands = 4;
  // A batch of this many proposals gains nothing from more.
  static constexpr std::size_t kFullBatch = 1024;

  ProposalGatherer(Executor& timers, const Clock& clock) : timers_(timers), clock_(clock) {}

  // A proposal counts from its admission until its outcome is known.
  void OnAdmitted(std::size_t proposals) {
    admitted_.fetch_add(proposals, std::memory_order_relaxed);
  }
  void OnFinished(std::size_t proposals) {
    admitted_.fetch_sub(proposals, std::memory_order_relaxed);
  }
  // Proposals were applied `delay` after their commit. Unlike the rest of a round, that time
  // depends on the processors, and not on the log's disk or the network.
  void OnApplied(Duration delay) SESHAT_EXCLUDES(mutex_);

  // Adds admitted proposals to the batch. `release` is called once, when the batch is complete, at
  // the end of this turn or later. It is empty if the group has proposals in the batch already.
  void Add(std::size_t proposals, UniqueFunction<void()> release) SESHAT_EXCLUDES(mutex_);

 private:
  struct Batch {
    std::size_t proposals = 0;
    std::vector<UniqueFunction<void()>> releases = {};  // one for each group
    std::size_t bursts = 0;                             // turns that have added to it
    std::size_t bursts_in_flight = 0;  // those of the previous batch, if the two overlap
    bool is_congested = false;
    MonotonicTime due_at = {};
  };

  Batch NewBatch(MonotonicTime now) const SESHAT_REQUIRES(mutex_);
  bool IsComplete(MonotonicTime now) const SESHAT_REQUIRES(mutex_);
  void PollAfterTurn();
  void Poll() SESHAT_EXCLUDES(mutex_);
  void OnTimer(MonotonicTime at) SESHAT_EXCLUDES(mutex_);

  Executor& timers_;
  const Clock& clock_;
  std::atomic<std::size_t> admitted_{0};

  Mutex mutex_;
  Batch batch_ SESHAT_GUARDED_BY(mutex_);
  bool has_new_burst_ SESHAT_GUARDED_BY(mutex_) = false;
  MonotonicTime timer_at_ SESHAT_GUARDED_BY(mutex_) = kNever;
  Duration apply_delay_ SESHAT_GUARDED_BY(mutex_){0};  // a moving average
  std::size_t previous_bursts_ SESHAT_GUARDED_BY(mutex_) = 0;
  MonotonicTime crowded_until_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
