// LogRetention: which entries a node's shards keep for the archive, and their common disk budget.
#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"

namespace seshat {

// Changes take effect at each group's next log compaction.
// Threads: thread-safe.
class LogRetention {
 public:
  explicit LogRetention(std::uint64_t budget_bytes) : budget_bytes_(budget_bytes) {}

  void SetBudget(std::uint64_t bytes) {
    const MutexLock lock(mutex_);
    budget_bytes_ = bytes;
  }
  // Groups that are left out give back their part of the budget.
  void SetArchived(std::map<GroupId, LogIndex> archived) {
    const MutexLock lock(mutex_);
    std::erase_if(held_, [&](const auto& held) { return !archived.contains(held.first); });
    archived_ = std::move(archived);
  }
  // The entries after it are needed. 0 while it is unknown, as after a restart.
  LogIndex Archived(GroupId group) const {
    const MutexLock lock(mutex_);
    const auto found = archived_.find(group);
    return found == archived_.end() ? LogIndex() : found->second;
  }

  // Replaces what `group` holds. False: `bytes` exceed the budget, and it holds nothing.
  bool TryHold(GroupId group, std::uint64_t bytes) {
    const MutexLock lock(mutex_);
    held_.erase(group);
    if (Total() + bytes > budget_bytes_) return false;
    held_[group] = bytes;
    return true;
  }
  std::uint64_t HeldBytes() const {
    const MutexLock lock(mutex_);
    return Total();
  }

 private:
  std::uint64_t Total() const SESHAT_REQUIRES(mutex_) {
    std::uint64_t total = 0;
    for (const auto& [group, bytes] : held_) total += bytes;
    return total;
  }

  mutable Mutex mutex_;
  std::uint64_t budget_bytes_ SESHAT_GUARDED_BY(mutex_);
  std::map<GroupId, LogIndex> archived_ SESHAT_GUARDED_BY(mutex_);
  std::map<GroupId, std::uint64_t> held_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
