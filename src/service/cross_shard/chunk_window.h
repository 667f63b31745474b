// ChunkWindow: how many chunks of a slot move may be in flight.
//
// Several chunks overlap reading, sending, syncing and applying. Those that the target cannot keep
// up with only queue ahead of its clients. As in TCP Vegas, the queue shows as latency above the
// lowest seen, so distance alone does not shrink the window.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>

#include "seshat/base/time.h"

namespace seshat {

// Threads: owned by its user.
class ChunkWindow {
 public:
  static constexpr std::size_t kSizeMax = 6;

  std::size_t size() const { return size_; }

  // A chunk that was sent with no other in flight measures the distance anew, which may have grown.
  void OnAcknowledged(Duration latency, bool was_alone) {
    lowest_ = was_alone ? latency : std::min(lowest_, latency);
    const bool was_queued = latency - lowest_ > kQueueDelayMax;
    size_ = std::clamp<std::size_t>(was_queued ? size_ - 1 : size_ + 1, 1, kSizeMax);
  }

 private:
  static constexpr Duration kQueueDelayMax = std::chrono::milliseconds(25);

  std::size_t size_ = 1;
  Duration lowest_ = Duration::max();
};

}  // namespace seshat
