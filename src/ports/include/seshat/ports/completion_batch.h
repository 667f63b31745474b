// CompletionBatch: lets a thread that may block report the results of many tasks in one Turn.
//
// Such a thread cannot run its tasks in a turn: other threads would wait for the wake-ups that it
// has deferred. It defers whole completions instead, for which only their own requests wait.
#pragma once

#include <chrono>
#include <vector>

#include "seshat/base/unique_function.h"
#include "seshat/ports/clock.h"

namespace seshat {

// Collects from construction to destruction.
// Threads: owned by the thread that made it, which has one at most. Static members refer to it.
class CompletionBatch {
 public:
  // Completions hold replies, so this bounds memory as well as delay.
  static constexpr Duration kAgeMax = std::chrono::milliseconds(1);

  explicit CompletionBatch(const Clock& clock);
  ~CompletionBatch();
  CompletionBatch(const CompletionBatch&) = delete;
  CompletionBatch& operator=(const CompletionBatch&) = delete;

  // Completions run in order: when the batch ends, or within a call that finds the first one older
  // than kAgeMax. Without a batch, `completion` runs within the call.
  static void Add(UniqueFunction<void()> completion);
  // Runs those that wait. Call it before work that takes long.
  static void Flush();

 private:
  const Clock& clock_;
  MonotonicTime due_at_;
  std::vector<UniqueFunction<void()>> completions_;
};

}  // namespace seshat
