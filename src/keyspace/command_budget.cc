#include "seshat/keyspace/command_budget.h"

#include <fmt/format.h>

#include "seshat/keyspace/command_stops.h"

namespace seshat {

std::size_t MemoryOf(const Reply& reply) {
  std::size_t bytes = kElementOverheadBytes + reply.text.size();
  for (const Reply& item : reply.items) bytes += MemoryOf(item);
  return bytes;
}

CommandBudget CommandBudget::AtLevel(FeatureLevel level, std::uint64_t bytes_max,
                                     const std::function<void()>* on_large) {
  if (bytes_max == 0) return {};
  const bool follows_time = level >= kFeatureLevelKeptReplies;
  CommandBudget budget(bytes_max, follows_time ? kStepsMax : bytes_max / 2);
  if (follows_time) budget.pattern_steps_left_ = kPatternStepsMax;
  budget.on_large_ = on_large;
  return budget;
}

void CommandBudget::KeepBrief() {
  constexpr std::uint64_t kBriefStepsMax = 30'000;
  is_brief_ = steps_max_ > kBriefStepsMax;
  steps_max_ = std::min(steps_max_, kBriefStepsMax);
}

void CommandBudget::StepInPattern(std::uint64_t steps, std::uint64_t linear_steps) {
  Step(steps);
  const std::uint64_t excess = steps - std::min(steps, linear_steps);
  if (excess > pattern_steps_left_) {
    throw OverBudget{Reply::Error(fmt::format(
        "ERR matching the pattern needs more than {} steps; not applied", kPatternStepsMax))};
  }
  pattern_steps_left_ -= excess;
}

void CommandBudget::StepInJson(std::uint64_t steps) {
  Step(steps);
  json_steps_ += steps;
  if (is_limited() && json_steps_ > kJsonStepsMax) {
    throw OverBudget{Reply::Error(fmt::format(
        "ERR the JSON commands of a transaction or script need more than {} steps; not applied",
        kJsonStepsMax))};
  }
}

void CommandBudget::RequireLarge(std::uint64_t bytes) const {
  if (bytes_ + bytes > bytes_max_) {
    throw OverBudget{Reply::Error(fmt::format(
        "ERR command needs more than {} bytes of memory (limits.command_bytes_max); not applied",
        bytes_max_))};
  }
  if (on_large_ != nullptr) (*on_large_)();
}

void CommandBudget::ThrowTooLong() const {
  if (is_brief_) throw NotInMemory{};
  // Below feature level 5 the text is kept in sessions, and must equal that of release 1.0.
  const std::string_view setting =
      steps_max_ == bytes_max_ / 2 ? " (half of limits.command_bytes_max)" : "";
  throw OverBudget{Reply::Error(
      fmt::format("ERR command needs more than {} steps{}; not applied", steps_max_, setting))};
}

}  // namespace seshat
