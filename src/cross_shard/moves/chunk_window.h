// ChunkWindow: how many chunks of a slot move may be in flight.
//
// Several chunks overlap reading, sending, syncing and applying. Those that the target cannot keep
// up with only queue ahead of its clients. As in TCP Vegas, the queue shows as latency above the
// recent minimum, so distance alone does not shrink the window.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <deque>

#include "seshat/base/time.h"

namespace seshat {

// Threads: owned by its user.
class ChunkWindow {
 public:
  static constexpr std::size_t kSizeMax = 6;

  std::size_t size() const { return size_; }
  // Before the next chunk. It leaves time to the clients of a target that even one chunk saturates.
  Duration pause() const { return pause_; }

  void OnAcknowledged(Duration latency) {
    latencies_.push_back(latency);
    if (latencies_.size() > kLatenciesMax) latencies_.pop_front();
    const Duration excess = latency - std::ranges::min(latencies_) - kQueueDelayMax;
    pause_ = size_ == 1 ? std::clamp(excess, Duration(0), kPauseMax) : Duration(0);
    size_ = excess > Duration(0) ? (size_ + 1) / 2 : std::min(size_ + 1, kSizeMax);
  }

 private:
  static constexpr Duration kQueueDelayMax = std::chrono::milliseconds(25);
  static constexpr Duration kPauseMax = std::chrono::milliseconds(500);
  static constexpr std::size_t kLatenciesMax = 64;  // the target's leader may move further away

  std::size_t size_ = 1;  // the first chunk measures the latency without a queue
  Duration pause_{0};
  std::deque<Duration> latencies_;
};

}  // namespace seshat
