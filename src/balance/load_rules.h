// The judgments of load that the planner acts on, and that the status explains.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "seshat/balance/balance_options.h"
#include "seshat/cluster/load_figures.h"

namespace seshat {

// Of CpuUse::Highest.
inline constexpr double kBusyCpu = 0.7;
inline constexpr double kIdleCpu = 0.5;
// A node that gets twice the work by a merge is still far from busy.
inline constexpr double kColdCpu = 0.25;

// How long a node must stay busy, and the members unchanged, before shards split for load.
inline Duration LoadPatience(const BalanceOptions& options) {
  return options.rest / 5;
}

// Commands a second that count as much, whatever they cost.
inline std::uint64_t HeavyLoad(const BalanceOptions& options) {
  return options.split_load != 0 ? options.split_load : 100'000;
}

// Far below a heavy load, so that what has merged does not split again.
inline std::uint64_t ColdLoadMax(const BalanceOptions& options) {
  return HeavyLoad(options) / 50;
}

// Whether commands on keys can be the reason why a node is busy.
bool IsLoadOnKeys(const ShardTraffic& traffic);

// Whether so many commands would need the coordinator that a split would slow them all down.
bool NeedsCoordinator(const ShardTraffic& traffic);

// The slot that has most of the commands, which no split divides.
std::optional<Slot> DominantSlot(const ShardTraffic& traffic);

// Whether the busiest slots have half of the commands, as with a few queues that have hash tags.
bool IsOnFewSlots(const ShardTraffic& traffic);

// The fewest nodes on which several shards serve `traffic` faster than one shard does.
std::size_t NodesForASplit(const ShardTraffic& traffic, std::size_t replicas);

// Drops all but the busiest of ShardTraffic::by_slot.
void KeepBusiestSlots(ShardTraffic& traffic);

// "node 1 uses 93% of its CPU", or how busy its thread is.
std::string CpuText(NodeId node, const CpuUse& cpu);

}  // namespace seshat
