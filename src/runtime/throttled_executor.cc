#include "seshat/runtime/throttled_executor.h"

#include <utility>

namespace seshat {

ThrottledExecutor::ThrottledExecutor(Executor& shared, const Clock& clock,
                                     std::function<Duration()> delay)
    : shared_(shared), clock_(clock), delay_(std::move(delay)) {}

void ThrottledExecutor::Post(UniqueFunction<void()> task) {
  {
    const MutexLock lock(mutex_);
    waiting_.push_back(std::move(task));
    if (waiting_.size() > 1) return;
  }
  shared_.Post([this] { RunWaiting(); });
}

void ThrottledExecutor::PostAt(MonotonicTime when, UniqueFunction<void()> task) {
  shared_.PostAt(when, [this, task = std::move(task)]() mutable { Post(std::move(task)); });
}

void ThrottledExecutor::RunWaiting() {
  if (const Duration delay = is_throttling_ ? delay_() : Duration(0); delay > Duration(0)) {
    return shared_.PostAt(clock_.Now() + delay, [this] { RunWaiting(); });
  }
  std::vector<UniqueFunction<void()>> tasks;
  {
    const MutexLock lock(mutex_);
    tasks.swap(waiting_);
  }
  // Each is destroyed before the next one runs: it may own what a later one waits to see gone.
  for (UniqueFunction<void()>& task : tasks) std::exchange(task, nullptr)();
}

}  // namespace seshat
