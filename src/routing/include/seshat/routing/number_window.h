// NumberWindow: the numbers that a lane has given to commands or messages, and which are still
// open.
#pragma once

#include <cstdint>
#include <deque>
#include <vector>

namespace seshat {

// Hands out ascending numbers from 1, which are released in any order. Threads: owned by its lane.
class NumberWindow {
 public:
  std::uint64_t Next();
  void Release(std::uint64_t number);
  std::uint64_t released_below() const { return first_; }
  // The number that Next gives next.
  std::uint64_t end() const { return first_ + released_.size(); }
  // The first number and the end of each range that is not released, ascending.
  std::vector<std::uint64_t> OpenRanges() const;

 private:
  std::uint64_t first_ = 1;
  std::deque<bool> released_;  // from `first_` on
};

}  // namespace seshat
