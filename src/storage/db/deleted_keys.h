// DeletedKeys: a sample of the keys that were deleted from a family since it was last compacted.
//
// RocksDB counts tombstones, but does not know which table files hold the rows that they hide.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/mutex.h"

namespace seshat {

// Threads: thread-safe.
class DeletedKeys {
 public:
  struct Sample {
    std::vector<std::string> keys;  // only their beginnings
    std::uint64_t weight = 1;       // deletions that each one stands for
  };

  void Add(std::string_view key) SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    if (count_++ % sample_.weight != 0) return;
    std::vector<std::string>& keys = sample_.keys;
    keys.emplace_back(key.substr(0, kKeyBytesMax));
    if (keys.size() < kKeysMax) return;
    for (std::size_t i = 1; i < kKeysMax / 2; ++i) keys[i].swap(keys[2 * i]);
    keys.resize(kKeysMax / 2);
    sample_.weight *= 2;
  }

  Sample sample() const SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    return sample_;
  }

  // Forgets the keys in [first, last].
  void Remove(std::string_view first, std::string_view last) SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    std::erase_if(sample_.keys, [&](std::string_view key) { return first <= key && key <= last; });
    if (sample_.keys.empty()) sample_.weight = 1;
  }

  void Clear() SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    sample_ = {};
  }

 private:
  static constexpr std::size_t kKeysMax = 1024;
  static constexpr std::size_t kKeyBytesMax = 32;

  mutable Mutex mutex_;
  Sample sample_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t count_ SESHAT_GUARDED_BY(mutex_) = 0;
};

}  // namespace seshat
