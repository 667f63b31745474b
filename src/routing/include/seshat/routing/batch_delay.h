// BatchDelay: decides whether writes across shards wait for the callers that were just answered.
//
// A connection has one stage in flight, a node one bundle, and the coordinator one batch. At each
// of them, callers that send a request on each reply form two groups that alternate. A delay merges
// the groups. It is far longer than a RoundDelay, so it continues only while nobody else arrives.
// Source: docs/design.md#writes-across-shards.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <utility>

#include "seshat/base/time.h"

namespace seshat {

// Threads: owned by its user.
class BatchDelay {
 public:
  // With more than `requests_max` in the two groups, they overlap better than they merge.
  explicit BatchDelay(std::size_t requests_max) : requests_max_(requests_max) {}

  // The requests that have waited are on their way.
  void OnSent() { late_ = 0; }

  // Requests that were sent at `sent_at` have their replies. A delay may start.
  void OnAnswered(std::size_t requests, MonotonicTime sent_at, MonotonicTime now) {
    const std::size_t expected = std::exchange(expected_, 0);
    if (expected > 0) {
      const bool has_merged = 4 * missing_ <= expected && 4 * late_ <= requests;
      batches_to_skip_ = backoff_ = has_merged ? 0 : std::min(2 * backoff_ + 1, kBackoffMax);
    }
    missing_ = 0;
    const bool has_groups = late_ > 0 || (expected > 0 && requests > 1);
    if (!has_groups || now - sent_at < kBatchTimeMin || requests + late_ > requests_max_) return;
    if (batches_to_skip_ > 0) {
      --batches_to_skip_;
      return;
    }
    expected_ = missing_ = requests;
    until_ = now + std::max(std::min(now - sent_at, kDelayMax), (now - sent_at) / 2);
  }

  // Outside a delay.
  void OnLateRequests(std::size_t count) { late_ += count; }
  // During a delay. A request that may not wait ends it.
  void OnRequest(bool may_wait) {
    if (!may_wait) {
      until_ = {};
    } else if (missing_ > 0) {
      --missing_;
    }
  }

  bool IsActive(MonotonicTime now) const { return missing_ > 0 && now < until_; }
  MonotonicTime until() const { return until_; }

 private:
  // With faster batches, CPU time limits the rate, and two groups overlap better.
  static constexpr Duration kBatchTimeMin = std::chrono::milliseconds(8);
  static constexpr Duration kDelayMax = std::chrono::milliseconds(20);  // or half a batch's time
  static constexpr int kBackoffMax = 63;

  const std::size_t requests_max_;
  std::size_t expected_ = 0;  // by the last delay
  std::size_t missing_ = 0;   // of those
  std::size_t late_ = 0;      // requests that have missed what is in flight
  MonotonicTime until_;
  int backoff_ = 0;
  int batches_to_skip_ = 0;
};

}  // namespace seshat
