// Retry: paces a loop that repeats or polls a blocking operation.
//
//   Retry retry({.delay = std::chrono::seconds(1), .timeout = std::chrono::seconds(60)});
//   while (!Attempt() && retry.Wait()) {}
#pragma once

#include <chrono>
#include <cstdint>
#include <thread>

#include "seshat/base/time.h"

namespace seshat {

struct RetryPolicy {
  Duration delay{0};                   // between two attempts
  Duration timeout = Duration::max();  // since construction or the last Reset
  std::uint64_t attempts_max = UINT64_MAX;
};

// Threads: owned by one thread, which it blocks.
class Retry {
 public:
  explicit Retry(const RetryPolicy& policy) : policy_(policy) {}

  // Sleeps until the next attempt. Returns false at once if the policy allows no more.
  bool Wait() {
    const Duration elapsed = std::chrono::steady_clock::now() - started_at_;
    if (++attempts_ >= policy_.attempts_max || elapsed >= policy_.timeout) return false;
    std::this_thread::sleep_for(policy_.delay);
    return true;
  }

  // Restarts both limits. Call it when the operation has made progress.
  void Reset() { *this = Retry(policy_); }

 private:
  RetryPolicy policy_;
  std::uint64_t attempts_ = 0;
  std::chrono::steady_clock::time_point started_at_ = std::chrono::steady_clock::now();
};

}  // namespace seshat
