// The only way to the time of day and to elapsed time.
#pragma once

#include "seshat/base/time.h"

namespace seshat {

// Threads: thread-safe.
class Clock {
 public:
  virtual ~Clock() = default;

  // Monotonic, goes on during suspend (CLOCK_BOOTTIME): leases and deadlines.
  virtual MonotonicTime Now() const = 0;
  // The wall clock: may jump either way. Only for stamping proposals and for display.
  virtual UnixMillis WallNow() const = 0;
  // The CPU time of the calling thread. It costs a system call. A simulated thread is always busy.
  virtual Duration ThreadCpuTime() const { return Now().since_boot; }
};

}  // namespace seshat
