#include "moves/chunk_window.h"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <deque>

#include <gtest/gtest.h>

namespace seshat {
namespace {

using std::chrono::milliseconds;

constexpr int kChunks = 6000;

struct Copy {
  Duration took{0};
  Duration longest_queue{0};
};

// The target applies one chunk at a time, which takes `work`. Its reply takes `distance`.
Copy CopyChunks(Duration work, Duration distance, ChunkWindow window = {}) {
  struct Chunk {
    Duration sent, acknowledged;
  };
  std::deque<Chunk> in_flight;
  Duration now{0};
  Duration busy_until{0};
  Duration longest_queue{0};
  for (int i = 0; i < kChunks; ++i) {
    for (const std::size_t size = window.size(); in_flight.size() >= size; in_flight.pop_front()) {
      now = std::max(now, in_flight.front().acknowledged);
      window.OnAcknowledged(now - in_flight.front().sent);
    }
    now += window.pause();
    busy_until = std::max(busy_until, now) + work;
    longest_queue = std::max(longest_queue, busy_until - now);
    in_flight.push_back({now, busy_until + distance});
  }
  return {in_flight.back().acknowledged, longest_queue};
}

TEST(ChunkWindowTest, ASlowTargetHasAShortQueue) {
  const Copy copy = CopyChunks(milliseconds(100), milliseconds(2));

  EXPECT_LE(copy.longest_queue, milliseconds(300));
  EXPECT_LE(copy.took, kChunks * milliseconds(150));
}

TEST(ChunkWindowTest, ItPausesWhileASingleChunkIsLate) {
  ChunkWindow window;
  for (const int ms : {10, 200, 200}) window.OnAcknowledged(milliseconds(ms));
  EXPECT_EQ(window.size(), 1U);
  EXPECT_EQ(window.pause(), milliseconds(165));

  window.OnAcknowledged(milliseconds(20));
  EXPECT_EQ(window.pause(), Duration(0));
}

TEST(ChunkWindowTest, ADistantTargetGetsTheFullWindowEvenIfItWasNear) {
  ChunkWindow window;
  window.OnAcknowledged(milliseconds(3));

  const Copy copy = CopyChunks(milliseconds(2), milliseconds(120), window);

  EXPECT_LE(copy.took, kChunks * milliseconds(23));
}

}  // namespace
}  // namespace seshat
