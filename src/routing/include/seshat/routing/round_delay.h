// RoundDelay: decides whether a round of scripts waits for the clients of the previous round.
//
// A shard commits one round at a time. Clients that send their next script on each reply just miss
// the next round, so they form two groups that alternate, and every script takes two commits. A
// short delay merges the groups. Source: docs/design.md#scripts.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>

#include "seshat/base/time.h"

namespace seshat {

// Threads: owned by its user.
class RoundDelay {
 public:
  // A round has been applied `commit_time` after it was proposed. Returns the timeout of the delay
  // that starts now, if one does.
  std::optional<Duration> Start(std::size_t requests, std::size_t commands, Duration commit_time) {
    if (commit_time < kCommitTimeMin || commands > kCommandsMax) return std::nullopt;
    if (rounds_to_skip_ > 0) {
      --rounds_to_skip_;
      return std::nullopt;
    }
    expected_ = missing_ = requests;
    return std::min<Duration>(commit_time / 2, kDelayMax);
  }

  bool is_active() const { return missing_ > 0; }

  void OnScriptRequest() {
    if (is_active() && --missing_ == 0) backoff_rounds_ = 0;
  }
  // Backs off unless most requests have come: the clients are far away, or do other work.
  void OnTimeout() {
    if (!is_active()) return;
    backoff_rounds_ =
        2 * missing_ < expected_ ? 0 : std::min(2 * backoff_rounds_ + 1, kBackoffRoundsMax);
    rounds_to_skip_ = backoff_rounds_;
    Cancel();
  }
  void Cancel() { missing_ = 0; }

 private:
  // With faster commits or larger rounds, CPU time limits the rate, and two groups overlap better.
  static constexpr Duration kCommitTimeMin = std::chrono::milliseconds(1);
  static constexpr std::size_t kCommandsMax = 128;
  static constexpr Duration kDelayMax = std::chrono::milliseconds(2);
  static constexpr int kBackoffRoundsMax = 63;

  std::size_t expected_ = 0;
  std::size_t missing_ = 0;
  int backoff_rounds_ = 0;
  int rounds_to_skip_ = 0;
};

}  // namespace seshat
