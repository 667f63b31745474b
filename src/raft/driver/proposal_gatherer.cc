#include "seshat/raft/proposal_gatherer.h"

#include <algorithm>
#include <utility>

#include "seshat/ports/turn.h"

namespace seshat {
namespace {

// Fewer bursts at a time may all come from clients that wait for the batch itself, such as one
// coordinator of transactions. Waiting would bring nothing more.
constexpr std::size_t kCrowdBursts = 3;
constexpr Duration kCrowdLifetime = std::chrono::milliseconds(10);
// A node with idle CPUs applies an entry sooner than this after its commit.
constexpr Duration kCongestedApplyDelay = std::chrono::microseconds(160);
// A congested node waits this many times as long as applying takes.
constexpr int kWaitPerApplyDelay = 10;

}  // namespace

void ProposalGatherer::OnApplied(Duration delay) {
  {
    const MutexLock lock(mutex_);
    // One long command is no congestion.
    apply_delay_ += (std::min(delay, kCongestedWaitMax) - apply_delay_) / 16;
    if (batch_.proposals == 0) return;
  }
  PollAfterTurn();
}

void ProposalGatherer::Add(std::size_t proposals, UniqueFunction<void()> release) {
  {
    const MutexLock lock(mutex_);
    if (batch_.proposals == 0) batch_ = NewBatch(clock_.Now());
    batch_.proposals += proposals;
    if (release) batch_.releases.push_back(std::move(release));
    has_new_burst_ = true;
  }
  PollAfterTurn();
}

ProposalGatherer::Batch ProposalGatherer::NewBatch(MonotonicTime now) const {
  const Duration wait = std::min(kWaitPerApplyDelay * apply_delay_, kCongestedWaitMax);
  const bool is_congested = apply_delay_ > kCongestedApplyDelay && now < crowded_until_;
  return {.is_congested = is_congested, .due_at = now + (is_congested ? wait : kWait)};
}

bool ProposalGatherer::IsComplete(MonotonicTime now) const {
  if (now >= batch_.due_at || batch_.proposals >= kFullBatch) return true;
  const bool is_thin = batch_.proposals < kCongestedEntryCommands * batch_.releases.size();
  if (batch_.is_congested && is_thin) return false;
  return 2 * batch_.proposals >= admitted_.load(std::memory_order_relaxed);
}

void ProposalGatherer::PollAfterTurn() {
  Turn::Defer(Turn::Step::kWork, this, [self = shared_from_this()] { self->Poll(); });
}

void ProposalGatherer::Poll() {
  Batch complete;
  MonotonicTime timer_at = kNever;
  {
    const MutexLock lock(mutex_);
    if (batch_.proposals == 0) return;
    if (std::exchange(has_new_burst_, false)) ++batch_.bursts;
    if (admitted_.load(std::memory_order_relaxed) > batch_.proposals) {
      batch_.bursts_in_flight = previous_bursts_;
    }
    if (const MonotonicTime now = clock_.Now(); IsComplete(now)) {
      complete = std::exchange(batch_, {});
      previous_bursts_ = complete.bursts;
      if (complete.bursts + complete.bursts_in_flight >= kCrowdBursts) {
        crowded_until_ = now + kCrowdLifetime;
      }
    } else if (batch_.due_at < timer_at_) {
      timer_at = timer_at_ = batch_.due_at;
    }
  }
  for (UniqueFunction<void()>& release : complete.releases) release();
  if (timer_at == kNever) return;
  timers_.PostAt(timer_at, [weak = weak_from_this(), timer_at] {
    if (const auto self = weak.lock()) self->OnTimer(timer_at);
  });
}

void ProposalGatherer::OnTimer(MonotonicTime at) {
  {
    const MutexLock lock(mutex_);
    if (at != timer_at_) return;  // an earlier timer has replaced this one
    timer_at_ = kNever;
  }
  Poll();
}

}  // namespace seshat
