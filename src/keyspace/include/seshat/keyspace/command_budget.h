// CommandBudget: the memory and the work that one command, EXEC or script may use.
//
// A log entry runs on every replica and again after a restart, so one that exhausts memory would
// stop its shard for good. The counts are logical: they do not depend on caches, batch boundaries
// or the allocator, so all replicas refuse the same commands. Changing what is counted therefore
// needs a new feature level. Source: docs/memory.md#command-budget.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>

#include "seshat/base/ids.h"
#include "seshat/resp/reply.h"

namespace seshat {

// What an element of a reply or of a temporary collection counts in addition to its bytes.
inline constexpr std::size_t kElementOverheadBytes = 96;

// The work after which a shard turns away the rest of a stage, so that other clients get their
// turn. Part of feature level 5. Source: docs/design.md#fair-shares.
inline constexpr std::uint64_t kStageWorkMax = 250'000;

// The memory of a reply, as a budget counts it.
std::size_t MemoryOf(const Reply& reply);

// Thrown through the command, which may have changed rows. The catcher discards those changes.
struct OverBudget {
  Reply reply;
};

// Threads: a value type.
class CommandBudget {
 public:
  // A step is about 100 ns of work: a row looked up, an element visited, or this many bytes read.
  static constexpr std::uint64_t kBytesPerStep = 256;
  static constexpr std::uint64_t kJsonStepsMax = 50'000'000;  // if the budget is limited

  // About 30 s, the default timeout of a request.
  static constexpr std::uint64_t kStepsMax = 300'000'000;
  static constexpr std::uint64_t kPatternStepsMax = 10'000'000;

  CommandBudget() = default;  // unlimited
  CommandBudget(std::uint64_t bytes_max, std::uint64_t steps_max)
      : bytes_max_(bytes_max), large_bytes_(bytes_max / 16), steps_max_(steps_max) {}
  // The budget of a client's command. `bytes_max` 0 means unlimited. `on_large`, if set, is called
  // whenever the command asks for memory beyond a sixteenth of the budget; it may block.
  static CommandBudget AtLevel(FeatureLevel level, std::uint64_t bytes_max,
                               const std::function<void()>* on_large = nullptr);

  bool is_limited() const { return bytes_max_ != UINT64_MAX; }
  std::uint64_t bytes() const { return bytes_; }
  std::uint64_t steps() const { return steps_; }
  std::uint64_t steps_left() const { return steps_max_ - steps_; }
  std::uint64_t pattern_steps_left() const { return pattern_steps_left_; }
  // The steps, those that it takes to copy the rows that the command holds, and those of AddWork.
  std::uint64_t work() const { return steps_ + (bytes_ / kBytesPerStep) + other_work_; }
  // Steps that count only towards kStageWorkMax.
  void AddWork(std::uint64_t steps) { other_work_ += steps; }

  // Throws OverBudget unless `bytes` more would fit.
  void Require(std::uint64_t bytes) const {
    if (bytes_ + bytes > large_bytes_) RequireLarge(bytes);
  }
  // Throws OverBudget.
  void Hold(std::uint64_t bytes) {
    Require(bytes);
    bytes_ += bytes;
  }
  void Release(std::uint64_t bytes) { bytes_ -= std::min(bytes, bytes_); }
  // Throws OverBudget, or NotInMemory after KeepBrief.
  void Step(std::uint64_t steps = 1) {
    if (steps > steps_left()) ThrowTooLong();
    steps_ += steps;
  }
  void StepOver(std::uint64_t bytes) { Step(1 + (bytes / kBytesPerStep)); }
  // Steps of JSON commands, which also have a lower limit of their own: a short path on a small
  // document can ask for any number. Throws as Step.
  void StepInJson(std::uint64_t steps);
  // Likewise for matching a pattern. Only the steps beyond `linear_steps` count for that limit.
  void StepInPattern(std::uint64_t steps, std::uint64_t linear_steps);
  // For a read on a thread that serves other clients: a long one must move to another thread.
  void KeepBrief();
  // Gives back all that was used since `earlier`, except towards the limits of JSON and patterns.
  void RewindTo(CommandBudget earlier) {
    earlier.json_steps_ = json_steps_;
    earlier.pattern_steps_left_ = pattern_steps_left_;
    *this = earlier;
  }

 private:
  void RequireLarge(std::uint64_t bytes) const;
  [[noreturn]] void ThrowTooLong() const;

  std::uint64_t bytes_max_ = UINT64_MAX;
  std::uint64_t large_bytes_ = UINT64_MAX;
  std::uint64_t steps_max_ = UINT64_MAX;
  const std::function<void()>* on_large_ = nullptr;
  std::uint64_t bytes_ = 0;
  std::uint64_t steps_ = 0;
  std::uint64_t other_work_ = 0;
  std::uint64_t json_steps_ = 0;
  std::uint64_t pattern_steps_left_ = std::uint64_t{1} << 56;
  bool is_brief_ = false;
};

}  // namespace seshat
