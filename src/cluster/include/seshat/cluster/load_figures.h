// What a node measures of its load, for the balancer. These are hints: no safety depends on them.
#pragma once

#include <map>
#include <string>

#include "seshat/base/ids.h"
#include "seshat/base/slot.h"

namespace seshat {

// Clients' commands on one shard, as a count or as a rate. A command with keys in several shards
// counts for one of them, chosen at random. Threads: a value type.
struct ShardTraffic {
  double commands = 0;
  // Parts of `commands` that a split would make more expensive. They do not overlap.
  double bundled = 0;    // they go with commands or keys of other slots, without the coordinator
  double pipelined = 0;  // they need the coordinator because their pipeline has other slots
  double spanning = 0;   // they need the coordinator because their own keys are in several slots
  double keyless = 0;    // such as KEYS, SCAN and PUBLISH
  std::map<Slot, double> by_slot = {};  // may lack all but the busiest

  void Add(const ShardTraffic& other, double factor = 1) {
    commands += factor * other.commands;
    bundled += factor * other.bundled;
    pipelined += factor * other.pipelined;
    spanning += factor * other.spanning;
    keyless += factor * other.keyless;
    for (const auto& [slot, count] : other.by_slot) by_slot[slot] += factor * count;
  }
  double ShareOf(double part) const { return commands > 0 ? part / commands : 0; }

  bool operator==(const ShardTraffic&) const = default;
};

using TrafficByShard = std::map<GroupId, ShardTraffic>;

// Threads: a value type.
struct CpuUse {
  double of_quota = 0;  // 1: the process uses all the CPU time that it may
  // Of the busiest thread whose work cannot go to another thread. 1: it always runs, or waits for a
  // core.
  double of_thread = 0;
  std::string thread = {};  // its name

  double Highest() const { return of_quota > of_thread ? of_quota : of_thread; }
  // For choosing the less busy of two nodes. It ignores small differences, which are noise.
  int Rank() const { return static_cast<int>(Highest() * 10); }

  bool operator==(const CpuUse&) const = default;
};

}  // namespace seshat
