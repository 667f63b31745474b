// RecentFlushes: the last entries that flushed a database, for the archive's listing.
#pragma once

#include <cstddef>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"

namespace seshat {

// Threads: thread-safe.
class RecentFlushes {
 public:
  void Add(LogIndex index) {
    const MutexLock lock(mutex_);
    if (indexes_.size() == kCountMax) indexes_.erase(indexes_.begin());
    indexes_.push_back(index);
  }
  // Ascending.
  std::vector<LogIndex> Get() const {
    const MutexLock lock(mutex_);
    return indexes_;
  }

 private:
  static constexpr std::size_t kCountMax = 256;

  mutable Mutex mutex_;
  std::vector<LogIndex> indexes_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
