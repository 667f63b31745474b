// TrafficPause: until when this node's clients wait (CLIENT PAUSE).
//
// Nodes tell each other of the newest pause with every question and answer, so one that was cut off
// or has restarted learns of it from any other.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>

#include "seshat/base/mutex.h"
#include "seshat/base/time.h"

namespace seshat {

struct PauseState {
  std::uint64_t version = 0;  // rises with each PAUSE and UNPAUSE; 0: there was none
  Duration left{0};
  bool pauses_reads = false;
};

// Threads: thread-safe.
class TrafficPause {
 public:
  // A second one never makes the first one shorter, nor does it let anybody through.
  void Begin(MonotonicTime now, Duration time, bool only_writes) SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    Set(std::max(until(), now + time), !only_writes || (IsOn(now) && pauses_reads()));
  }
  void End() SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    Set({}, false);
  }
  // Makes the present state the newest of the cluster.
  void Publish(UnixMillis wall) SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    version_ = std::max(version_ + 1, static_cast<std::uint64_t>(wall.value));
  }
  PauseState Describe(MonotonicTime now) const SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    return {version_, IsOn(now) ? until() - now : Duration(0), pauses_reads()};
  }
  // Returns whether `state` was newer.
  bool Adopt(const PauseState& state, MonotonicTime now) SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    if (state.version <= version_) return false;
    version_ = state.version;
    Set(state.left > Duration(0) ? now + state.left : MonotonicTime(), state.pauses_reads);
    return true;
  }

  // When it ends. In the past: there is none.
  MonotonicTime until() const { return MonotonicTime{Duration(until_ns_.load())}; }
  bool IsOn(MonotonicTime now) const {
    const std::int64_t until = until_ns_.load(std::memory_order_relaxed);
    return until != 0 && now.since_boot.count() < until;
  }
  bool pauses_reads() const { return pauses_reads_.load(); }

 private:
  void Set(MonotonicTime until, bool pauses_reads) SESHAT_REQUIRES(mutex_) {
    pauses_reads_.store(pauses_reads);
    until_ns_.store(until.since_boot.count());
  }

  std::atomic<std::int64_t> until_ns_{0};
  std::atomic<bool> pauses_reads_{false};

  mutable Mutex mutex_;
  std::uint64_t version_ SESHAT_GUARDED_BY(mutex_) = 0;
};

}  // namespace seshat
