// TimeSlice: how long one task may keep a thread that other clients need. What replicas must agree
// on is limited by steps instead (kStageWorkMax). Source: docs/design.md#fair-shares.
#pragma once

#include <algorithm>
#include <chrono>

#include "seshat/ports/clock.h"

namespace seshat {

inline constexpr Duration kTimeSlice = std::chrono::milliseconds(25);

// How long a client pauses after work that has used up its share and has taken `took`. A command
// across shards has several steps, each of which could otherwise wait for one more such command.
constexpr Duration PauseAfter(Duration took) {
  return took < 2 * kTimeSlice ? Duration::zero() : std::min(took / 4, kTimeSlice);
}

// It counts CPU time, so that a throttled node does not cut its batches short.
// Threads: owned by one thread. Lifetime: must not outlive the clock.
class TimeSlice {
 public:
  explicit TimeSlice(const Clock& clock)
      : clock_(clock), ends_at_(clock.Now() + kTimeSlice), cpu_time_(clock.ThreadCpuTime()) {}

  bool IsUsed() const {
    return clock_.Now() >= ends_at_ && clock_.ThreadCpuTime() - cpu_time_ >= kTimeSlice;
  }

 private:
  const Clock& clock_;
  const MonotonicTime ends_at_;
  const Duration cpu_time_;
};

}  // namespace seshat
