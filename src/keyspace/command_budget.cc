#include "seshat/keyspace/command_budget.h"

#include <fmt/format.h>

#include "seshat/keyspace/command_stops.h"

namespace seshat {

std::size_t MemoryOf(const Reply& reply) {
  std::size_t bytes = kElementOverheadBytes + reply.text.size();
  for (const Reply& item : reply.items) bytes += MemoryOf(item);
  return bytes;
}

CommandBudget::CommandBudget(std::uint64_t bytes_max, const std::function<void()>* on_large) {
  if (bytes_max == 0) return;
  bytes_max_ = bytes_max;
  large_bytes_ = bytes_max / 16;
  // Enough to fill the memory with small elements, each of which takes a few dozen steps.
  steps_max_ = bytes_max / 2;
  on_large_ = on_large;
}

void CommandBudget::StepInJson(std::uint64_t steps) {
  constexpr std::uint64_t kBriefStepsMax = 10'000;
  Step(steps);
  json_steps_ += steps;
  if (is_brief_ && json_steps_ > kBriefStepsMax) throw NotInMemory{};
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
  throw OverBudget{Reply::Error(fmt::format(
      "ERR command needs more than {} steps (half of limits.command_bytes_max); not applied",
      steps_max_))};
}

}  // namespace seshat
