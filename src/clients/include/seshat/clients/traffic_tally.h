// TrafficTally: the sampled commands of this node's clients, by shard, until the balancer takes
// them. They are counted where they arrive, so it does not matter how they reach their shards.
#pragma once

#include <cstdint>
#include <utility>

#include "seshat/base/mutex.h"
#include "seshat/cluster/load_figures.h"

namespace seshat {

// Threads: thread-safe.
class TrafficTally {
 public:
  // The part of ShardTraffic to which a command belongs. Null: none.
  using Part = double ShardTraffic::*;

  void Add(GroupId shard, Slot slot, Part part, std::uint64_t weight) SESHAT_EXCLUDES(mutex_) {
    const auto count = static_cast<double>(weight);
    MutexLock lock(mutex_);
    ShardTraffic& traffic = counts_[shard];
    traffic.commands += count;
    traffic.by_slot[slot] += count;
    if (part != nullptr) traffic.*part += count;
  }

  // The counts since the last call.
  TrafficByShard Take() SESHAT_EXCLUDES(mutex_) {
    MutexLock lock(mutex_);
    return std::exchange(counts_, {});
  }

 private:
  Mutex mutex_;
  TrafficByShard counts_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
