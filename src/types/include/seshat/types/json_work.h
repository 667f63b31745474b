// JsonWork: the time and memory of one JSON command.
//
// A short path can ask for exponential work, so a command has a limit of its own, about a second,
// inside the command budget. What is counted decides results, and is part of the format.
#pragma once

#include <cstdint>

#include "seshat/keyspace/command_budget.h"
#include "seshat/keyspace/command_stops.h"

namespace seshat {

// Errors: as StepInJson, or an error reply. So spend nothing after the first change.
// Threads: owned by its user. Lifetime: must not outlive the budget.
class JsonWork {
 public:
  // A unit is about 10 ns.
  static constexpr std::uint64_t kUnitsOfCommand = 100'000'000;
  static constexpr std::uint64_t kUnitsOfDump = 4 * kUnitsOfCommand;  // enough for any document

  explicit JsonWork(CommandBudget& budget, std::uint64_t units_max = kUnitsOfCommand)
      : budget_(budget), units_left_(units_max) {}
  ~JsonWork() { budget_.Release(held_bytes_); }
  JsonWork(const JsonWork&) = delete;
  JsonWork& operator=(const JsonWork&) = delete;

  void Spend(std::uint64_t units) {
    unsettled_ += units;
    if (unsettled_ >= kUnsettledMax) Settle();
  }
  void SpendOnCopy(std::uint64_t bytes) { Spend(1 + bytes / 32); }
  void SpendOnText(std::uint64_t bytes) { Spend(1 + bytes / 8); }

  // As in CommandBudget. What is still held at the end is released.
  void Require(std::uint64_t bytes) const { budget_.Require(bytes); }
  void Hold(std::uint64_t bytes) {
    budget_.Hold(bytes);
    held_bytes_ += bytes;
  }
  void Release(std::uint64_t bytes) {
    budget_.Release(bytes);
    held_bytes_ -= bytes;
  }

 private:
  static constexpr std::uint64_t kUnitsPerStep = 8;
  static constexpr std::uint64_t kUnsettledMax = 256;
  static_assert(kUnitsOfDump / kUnitsPerStep <= CommandBudget::kJsonStepsMax);

  void Settle() {
    if (unsettled_ > units_left_) ThrowError("ERR JSON command needs too many steps; not applied");
    units_left_ -= unsettled_;
    budget_.StepInJson(unsettled_ / kUnitsPerStep);
    unsettled_ = 0;
  }

  CommandBudget& budget_;
  std::uint64_t units_left_;
  std::uint64_t unsettled_ = 0;
  std::uint64_t held_bytes_ = 0;
};

}  // namespace seshat
