// AccessTimes: when commands on this node last named a key, for OBJECT IDLETIME.
//
// It stores no keys. Keys with the same hash share a time, whatever their database, so a key may
// seem less idle than it is.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

#include "seshat/base/time.h"
#include "seshat/commands/command_table.h"

namespace seshat {

// Threads: thread-safe.
class AccessTimes {
 public:
  // Every key counts as used at `start`.
  explicit AccessTimes(MonotonicTime start) : start_(start) {}

  // Stores the times of its keys together, so that their cache misses overlap.
  // Threads: owned by its user.
  class Batch {
   public:
    Batch(AccessTimes& times, MonotonicTime now) : times_(times), tick_(times.TickAt(now)) {}
    Batch(const Batch&) = delete;
    Batch& operator=(const Batch&) = delete;
    ~Batch() { Store(); }

    // Pre: the arguments fit the arity.
    void Touch(const CommandSpec& spec, Arguments arguments) {
      if (Has(spec.flags, CommandFlag::kNoTouch | CommandFlag::kPubSub)) return;
      const KeyPositions& at = spec.keys;
      if (at.first == 1 && at.last == 1 && at.count_at == 0 && spec.find_keys == nullptr) {
        return Add(arguments[1]);  // KeysOf allocates
      }
      for (const std::string_view key : KeysOf(spec, arguments)) Add(key);
    }
    void Store() {
      while (count_ > 0) times_.TickOf(buckets_[--count_]).store(tick_, std::memory_order_relaxed);
    }

   private:
    void Add(std::string_view key) {
      if (count_ == buckets_.size()) Store();
      buckets_[count_++] = BucketOf(key);
    }

    AccessTimes& times_;
    const std::uint32_t tick_;
    std::array<std::uint32_t, 16> buckets_ = {};
    std::size_t count_ = 0;
  };

  std::int64_t IdleSeconds(std::string_view key, MonotonicTime now) {
    const std::int64_t ticks = std::int64_t{TickAt(now)} - TickOf(BucketOf(key)).load();
    return std::max<std::int64_t>(ticks, 0) * kTick / std::chrono::seconds(1);
  }

 private:
  static constexpr Duration kTick = std::chrono::milliseconds(100);  // 32 bits last 13 years
  static constexpr std::size_t kBuckets = 1 << 18;                   // 1 MiB

  std::uint32_t TickAt(MonotonicTime now) const {
    return static_cast<std::uint32_t>((now - start_) / kTick);
  }
  static std::uint32_t BucketOf(std::string_view key) {
    return static_cast<std::uint32_t>(std::hash<std::string_view>()(key) % kBuckets);
  }
  std::atomic_ref<std::uint32_t> TickOf(std::uint32_t bucket) {
    return std::atomic_ref(ticks_[bucket]);
  }

  const MonotonicTime start_;
  std::vector<std::uint32_t> ticks_ = std::vector<std::uint32_t>(kBuckets);
};

}  // namespace seshat
