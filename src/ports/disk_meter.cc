#include "seshat/ports/disk_meter.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <utility>

namespace seshat {
namespace {

constexpr Duration kTransferTimePerByte = std::chrono::nanoseconds(40);  // 25 MB/s
// Slower than the page cache, and faster than flash.
constexpr Duration kDeviceReadTimeMin = std::chrono::microseconds(50);
constexpr Duration kCopyTimePerByte = std::chrono::nanoseconds(1);
// A wait outweighs this many reads from the page cache.
constexpr int kWaitScore = 32;
constexpr int kWaitScoreMax = 16 * kWaitScore;

}  // namespace

void LatencyMean::Add(Duration took) {
  const auto time =
      static_cast<double>(std::max<Duration>(took, std::chrono::microseconds(1)).count());
  sum_ += time;
  sum_of_squares_ += time * time;
}

void LatencyMean::Add(const LatencyMean& other) {
  sum_ += other.sum_;
  sum_of_squares_ += other.sum_of_squares_;
}

Duration LatencyMean::value() const {
  return Duration(sum_ > 0 ? std::llround(sum_of_squares_ / sum_) : 0);
}

DiskMeter::Timer::Timer(DiskMeter& meter, TimedOperation operation, std::size_t bytes)
    : meter_(meter),
      operation_(operation),
      counts_from_(meter.clock_.Now() + kTransferTimePerByte * static_cast<std::int64_t>(bytes)) {
  const MutexLock lock(meter_.mutex_);
  meter_.open_.push_back(this);
}

DiskMeter::Timer::~Timer() {
  const MonotonicTime now = meter_.clock_.Now();
  const MutexLock lock(meter_.mutex_);
  std::erase(meter_.open_, this);
  if (operation_ == TimedOperation::kRead) meter_.ended_.reads.Add(now - counts_from_);
  if (operation_ == TimedOperation::kLogSync) meter_.ended_.log_syncs.Add(now - counts_from_);
}

DiskSample DiskMeter::TakeSample() {
  const MonotonicTime now = clock_.Now();
  const MutexLock lock(mutex_);
  DiskSample sample = std::exchange(ended_, {});
  for (const Timer* const timer : open_) {
    sample.oldest_open = std::max(sample.oldest_open, now - timer->counts_from_);
  }
  return sample;
}

bool DiskMeter::NoteLookupRead(MonotonicTime began_at, std::size_t bytes) {
  const bool has_waited =
      Now() - began_at >= kDeviceReadTimeMin + kCopyTimePerByte * static_cast<std::int64_t>(bytes);
  const int score = wait_score_.load(std::memory_order_relaxed) + (has_waited ? kWaitScore : -1);
  wait_score_.store(std::clamp(score, 0, kWaitScoreMax), std::memory_order_relaxed);
  return has_waited;
}

// One slow read is not enough: its thread may have been preempted.
bool DiskMeter::IsDiskBound() const {
  return wait_score_.load(std::memory_order_relaxed) > kWaitScore;
}

void DiskMeter::Restart() {
  const MonotonicTime now = clock_.Now();
  const MutexLock lock(mutex_);
  ended_ = {};
  for (Timer* const timer : open_) timer->counts_from_ = std::max(timer->counts_from_, now);
}

}  // namespace seshat
