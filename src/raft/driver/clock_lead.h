// ClockLead: how far the wall clock is ahead of the monotonic one.
//
// Some virtual machines stop the monotonic clock while they are paused, and the lead then grows by
// the time that it has missed. A lease must end that much sooner. A forward step of the wall clock
// looks the same, and costs reads a round trip until the window has passed.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "seshat/base/time.h"

namespace seshat {

// Threads: owned by its user.
class ClockLead {
 public:
  // `window`: at least the length of a lease.
  explicit ClockLead(Duration window) : window_(window) {}

  // Call it before a heartbeat is sent, and before a lease is judged.
  void Observe(MonotonicTime now, UnixMillis wall) {
    lead_ = std::chrono::milliseconds(wall.value) - now.since_boot;
    if (now >= period_ends_at_) {
      least_before_ = least_;
      least_ = lead_;
      period_ends_at_ = now + window_;
    }
    least_ = std::min(least_, lead_);
  }

  // How much the lead has grown within the window, or up to twice that long. Pre: Observe.
  Duration MissedTime() const { return lead_ - std::min(least_, least_before_); }
  // What the wall clock will show then, if neither clock jumps.
  UnixMillis WallTimeAt(MonotonicTime time) const {
    if (time == kNever) return {INT64_MAX};
    return {(time.since_boot + lead_) / std::chrono::milliseconds(1)};
  }

 private:
  const Duration window_;
  Duration lead_{0};
  // The least leads of the current period and of the one before it.
  Duration least_ = Duration::max();
  Duration least_before_ = Duration::max();
  MonotonicTime period_ends_at_;
};

}  // namespace seshat
