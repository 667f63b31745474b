// DiskMeter: times a node's disk operations, including those that have not returned.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/ports/clock.h"

namespace seshat {

enum class TimedOperation : std::uint8_t {
  kRead,
  kLogSync,
  kOther,  // counts only while it is open
};

// A mean in which each operation is weighted by its duration, so that reads from the page cache do
// not hide those from the device.
class LatencyMean {
 public:
  void Add(Duration took);
  void Add(const LatencyMean& other);
  // Zero without an operation.
  Duration value() const;

 private:
  double sum_ = 0;
  double sum_of_squares_ = 0;
};

struct DiskSample {
  LatencyMean reads = {};
  LatencyMean log_syncs = {};
  Duration oldest_open{0};
};

// Threads: thread-safe; never waits for the disk.
class DiskMeter {
 public:
  // Times one operation from construction to destruction. The time that a slow but healthy disk
  // needs to transfer `bytes` does not count.
  class Timer {
   public:
    Timer(DiskMeter& meter, TimedOperation operation, std::size_t bytes = 0);
    ~Timer();
    Timer(const Timer&) = delete;
    Timer& operator=(const Timer&) = delete;

   private:
    friend class DiskMeter;

    DiskMeter& meter_;
    const TimedOperation operation_;
    MonotonicTime counts_from_;  // guarded by the meter's mutex
  };

  explicit DiskMeter(const Clock& clock) : clock_(clock) {}

  // The means are of the operations that have ended since the last call.
  DiskSample TakeSample() SESHAT_EXCLUDES(mutex_);
  // Forgets all time until now. For use after the process was paused.
  void Restart() SESHAT_EXCLUDES(mutex_);

  MonotonicTime Now() const { return clock_.Now(); }
  // A lookup has just read `bytes` from a file. Returns whether it has waited for the device.
  bool NoteLookupRead(MonotonicTime began_at, std::size_t bytes);
  // Whether more than a few percent of such reads have lately.
  bool IsDiskBound() const;

 private:
  const Clock& clock_;
  std::atomic<int> wait_score_ = 0;  // concurrent updates may be lost

  Mutex mutex_;
  std::vector<Timer*> open_ SESHAT_GUARDED_BY(mutex_);
  DiskSample ended_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
