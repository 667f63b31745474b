// CacheProbes: decides whether a lookup that must not block tries RocksDB's block cache.
//
// A miss there takes as much CPU time as a hit, mostly on an I/O thread, and another thread then
// repeats the lookup. While under a quarter of the probes hit, only a sample of them is made.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// Threads: thread-safe. A lost update of the score only delays a decision.
class CacheProbes {
 public:
  // As `rows.Get`, except that a tier that must not block may get kWouldBlock without a lookup.
  template <typename Rows>
  Result<Lookup> Get(const Rows& rows, std::string_view key, ReadTier tier) {
    if (MayWaitForDisk(tier)) return rows.Get(key, tier);
    const int score = miss_score_.load(std::memory_order_relaxed);
    if (score > kScoreMax / 2 &&
        sampled_.fetch_add(1, std::memory_order_relaxed) % kSampleInterval != 0) {
      return Lookup{.outcome = Lookup::Outcome::kWouldBlock, .value = {}};
    }
    Result<Lookup> row = rows.Get(key, tier);
    const bool has_missed = row && row->outcome == Lookup::Outcome::kWouldBlock;
    miss_score_.store(std::clamp(score + (has_missed ? 1 : -kMissesPerHit), 0, kScoreMax),
                      std::memory_order_relaxed);
    return row;
  }

 private:
  static constexpr int kMissesPerHit = 3;
  static constexpr int kScoreMax = 64;
  // A prime, so that the sample does not follow the period of a workload.
  static constexpr std::uint32_t kSampleInterval = 17;

  std::atomic<int> miss_score_ = 0;
  std::atomic<std::uint32_t> sampled_ = 0;
};

}  // namespace seshat
