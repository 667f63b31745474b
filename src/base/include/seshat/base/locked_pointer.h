// A shared or weak pointer that one thread replaces while others copy it.
//
// Use it instead of std::atomic for these types. In libstdc++, their load() releases its
// internal lock with relaxed order, which races with the next store() on arm64.
#pragma once

#include <utility>

#include "seshat/base/mutex.h"

namespace seshat {

// Threads: thread-safe.
template <typename Pointer>
class LockedPointer {
 public:
  LockedPointer() = default;
  explicit LockedPointer(Pointer pointer) : pointer_(std::move(pointer)) {}

  Pointer Load() const {
    const MutexLock lock(mutex_);
    return pointer_;
  }

  // The previous object is released after the lock.
  void Store(Pointer pointer) {
    const MutexLock lock(mutex_);
    pointer_.swap(pointer);
  }

 private:
  mutable Mutex mutex_;
  Pointer pointer_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
