// CommandSampler: picks commands at random, about a given number each second.
//
// Light traffic is counted in full. The gaps between samples are geometric, so each command has the
// same chance, whatever the period of the traffic. It reads no clock, and has a generator of its
// own, so that sampling changes nothing else in a simulation.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cmath>
#include <cstdint>

#include "seshat/base/random.h"
#include "seshat/base/time.h"

namespace seshat {

// Threads: owned by its lane.
class CommandSampler {
 public:
  explicit CommandSampler(std::uint64_t seed) : random_(seed) {}

  // Call it for every command. Returns how many commands this one stands for; 0: it is skipped.
  std::uint64_t Next(MonotonicTime now, const std::atomic<std::uint64_t>& samples_per_second) {
    const std::uint64_t rate = samples_per_second.load(std::memory_order_relaxed);
    if (now >= period_end_ || rate != samples_per_second_) BeginPeriod(now, rate);
    return ++commands_ < next_sample_ ? 0 : Take();
  }
  Random& random() { return random_; }

 private:
  static constexpr std::uint64_t kPeriodsPerSecond = 10;
  static constexpr Duration kPeriod = std::chrono::milliseconds(1000 / kPeriodsPerSecond);

  void BeginPeriod(MonotonicTime now, std::uint64_t samples_per_second) {
    const Duration length = std::max(now - period_end_ + kPeriod, kPeriod);
    const double seconds = std::chrono::duration<double>(length).count();
    const auto per_second = static_cast<std::uint64_t>(static_cast<double>(commands_) / seconds);
    samples_per_second_ = samples_per_second;
    period_end_ = now + kPeriod;
    commands_ = samples_ = 0;
    next_sample_ = UINT64_MAX;
    if (samples_per_second == 0) return;
    one_in_ = 1 + (per_second / samples_per_second);
    burst_samples_ = 1 + (samples_per_second / kPeriodsPerSecond * 2);
    DrawNext();
  }

  std::uint64_t Take() {
    const std::uint64_t weight = one_in_;
    if (++samples_ % burst_samples_ == 0) one_in_ *= 2;  // the traffic has risen
    DrawNext();
    return weight;
  }

  void DrawNext() {
    next_sample_ = commands_ + 1;
    if (one_in_ == 1) return;
    const double uniform = static_cast<double>((random_.Next() >> 11) + 1) * 0x1p-53;
    next_sample_ += static_cast<std::uint64_t>(std::log(uniform) /
                                               std::log1p(-1 / static_cast<double>(one_in_)));
  }

  std::uint64_t samples_per_second_ = 0;
  MonotonicTime period_end_;
  std::uint64_t commands_ = 0;     // in this period
  std::uint64_t next_sample_ = 0;  // a value of commands_
  std::uint64_t samples_ = 0;
  std::uint64_t burst_samples_ = 1;
  std::uint64_t one_in_ = 1;
  Random random_;
};

}  // namespace seshat
