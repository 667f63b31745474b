#include "load_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <functional>
#include <ranges>
#include <utility>
#include <vector>

namespace seshat {

bool IsLoadOnKeys(const ShardTraffic& traffic) {
  constexpr double kCommandsMin = 20;  // a second
  return traffic.commands - traffic.keyless >= std::max(kCommandsMin, traffic.keyless);
}

bool NeedsCoordinator(const ShardTraffic& traffic) {
  constexpr double kCoordinatedShareMax = 0.1;
  return traffic.ShareOf(traffic.spanning + traffic.pipelined) > kCoordinatedShareMax;
}

std::optional<Slot> DominantSlot(const ShardTraffic& traffic) {
  constexpr double kDominantShare = 0.7;
  for (const auto& [slot, commands] : traffic.by_slot) {
    if (traffic.ShareOf(commands) >= kDominantShare) return slot;
  }
  return std::nullopt;
}

bool IsOnFewSlots(const ShardTraffic& traffic) {
  double listed = 0;
  for (const auto& [slot, commands] : traffic.by_slot) listed += commands;
  return traffic.ShareOf(listed) >= 0.5;
}

// A bundled command costs about twice as much as the same command on a single shard.
std::size_t NodesForASplit(const ShardTraffic& traffic, std::size_t replicas) {
  const double cost = 1 + std::min(1.0, traffic.ShareOf(traffic.bundled));
  return std::max(replicas + 1,
                  static_cast<std::size_t>(std::ceil(cost * static_cast<double>(replicas))));
}

void KeepBusiestSlots(ShardTraffic& traffic) {
  constexpr std::size_t kSlotsKept = 8;
  if (traffic.by_slot.size() <= kSlotsKept) return;
  std::vector<std::pair<Slot, double>> slots(traffic.by_slot.begin(), traffic.by_slot.end());
  std::ranges::nth_element(slots, slots.begin() + kSlotsKept, std::greater(),
                           &std::pair<Slot, double>::second);
  traffic.by_slot = {slots.begin(), slots.begin() + kSlotsKept};
}

std::string CpuText(NodeId node, const CpuUse& cpu) {
  const double percent = 100 * std::min(1.0, cpu.Highest());
  if (cpu.of_quota >= cpu.of_thread) {
    return fmt::format("node {} uses {:.0f}% of its CPU", node.value(), percent);
  }
  return fmt::format("the thread {} of node {} runs or waits for a core {:.0f}% of the time",
                     cpu.thread, node.value(), percent);
}

}  // namespace seshat
