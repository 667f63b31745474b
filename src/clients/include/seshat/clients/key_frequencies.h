// KeyFrequencies: how often the busiest keys were used in the last minutes, for OBJECT FREQ.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>

#include "seshat/base/heavy_hitters.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"

namespace seshat {

// The same on every node.
std::uint64_t HashOfKey(int database, std::string_view key);

// Threads: thread-safe.
class KeyFrequencies {
 public:
  // The counts halve each minute after `start`.
  explicit KeyFrequencies(MonotonicTime start) : halved_at_(start) {}

  void Add(std::uint64_t key_hash, std::uint64_t uses, MonotonicTime now) SESHAT_EXCLUDES(mutex_);
  // 0 to 255, with 8 steps for each doubling of the uses through all nodes.
  std::int64_t CounterOf(std::uint64_t key_hash, MonotonicTime now) SESHAT_EXCLUDES(mutex_);

  // `redis-cli --hotkeys` asks about every key, so nodes exchange whole tables and keep them for a
  // second. `tables` are the results of Encode on the other nodes, concatenated.
  std::string Encode(MonotonicTime now) SESHAT_EXCLUDES(mutex_);
  void SetOthers(std::string_view tables, MonotonicTime now) SESHAT_EXCLUDES(mutex_);
  bool KnowsOthers(MonotonicTime now) const SESHAT_EXCLUDES(mutex_);

 private:
  static constexpr std::size_t kKeysMax = 2048;

  void Decay(MonotonicTime now) SESHAT_REQUIRES(mutex_);

  mutable Mutex mutex_;
  HeavyHitters<std::uint64_t> own_ SESHAT_GUARDED_BY(mutex_){kKeysMax};
  MonotonicTime halved_at_ SESHAT_GUARDED_BY(mutex_);
  std::unordered_map<std::uint64_t, std::uint64_t> others_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime others_expire_at_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
