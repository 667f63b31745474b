// ThrottledExecutor: one group's tasks on an executor that several groups share. They wait, in
// order, while storage asks for a delay, and the tasks of the other groups go on.
#pragma once

#include <atomic>
#include <functional>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"

namespace seshat {

// Threads: thread-safe. Lifetime: outlives the last task of `shared`.
class ThrottledExecutor final : public Executor {
 public:
  // `delay`: how long to wait before asking again; 0: the tasks may run. Called on `shared`.
  ThrottledExecutor(Executor& shared, const Clock& clock, std::function<Duration()> delay);

  void Post(UniqueFunction<void()> task) override SESHAT_EXCLUDES(mutex_);
  void PostAt(MonotonicTime when, UniqueFunction<void()> task) override;

  // From now on no task is delayed, so that a stop does not wait for compactions.
  void StopThrottling() { is_throttling_ = false; }

 private:
  void RunWaiting() SESHAT_EXCLUDES(mutex_);

  Executor& shared_;
  const Clock& clock_;
  const std::function<Duration()> delay_;
  std::atomic<bool> is_throttling_ = true;

  Mutex mutex_;
  // Not empty exactly while a RunWaiting is to come.
  std::vector<UniqueFunction<void()>> waiting_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
