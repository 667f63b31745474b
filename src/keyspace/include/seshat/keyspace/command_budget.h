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

#include "seshat/resp/reply.h"

namespace seshat {

// What an element of a reply or of a temporary collection counts in addition to its bytes.
inline constexpr std::size_t kElementOverheadBytes = 96;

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

  CommandBudget() = default;  // unlimited
  // `bytes_max` 0 means unlimited. `on_large`, if set, is called whenever the command asks for
  // memory beyond a sixteenth of the budget; it may block.
  explicit CommandBudget(std::uint64_t bytes_max, const std::function<void()>* on_large = nullptr);

  bool is_limited() const { return bytes_max_ != UINT64_MAX; }
  std::uint64_t bytes() const { return bytes_; }
  std::uint64_t steps() const { return steps_; }
  std::uint64_t steps_left() const { return steps_max_ - steps_; }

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
  // Throws OverBudget.
  void Step(std::uint64_t steps = 1) {
    if (steps > steps_left()) ThrowTooLong();
    steps_ += steps;
  }
  void StepOver(std::uint64_t bytes) { Step(1 + (bytes / kBytesPerStep)); }
  // Steps of JSON commands, which also have a lower limit of their own: a short path on a small
  // document can ask for any number. Throws OverBudget, or NotInMemory after KeepBrief.
  void StepInJson(std::uint64_t steps);
  // For a read on a thread that serves other clients: long JSON work must move to another thread.
  void KeepBrief() { is_brief_ = true; }
  // Gives back all that was used since `earlier`, except towards the limit of JSON.
  void RewindTo(CommandBudget earlier) {
    earlier.json_steps_ = json_steps_;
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
  std::uint64_t json_steps_ = 0;
  bool is_brief_ = false;
};

}  // namespace seshat
