#include "timer_queue.h"

#include <pthread.h>

#include <asio/post.hpp>
#include <memory>
#include <utility>

namespace seshat {

TimerQueue::TimerQueue(const Clock& clock) : clock_(clock) {
  Post([] { pthread_setname_np(pthread_self(), "transport-timer"); });
}

void TimerQueue::At(MonotonicTime when, Task task) {
  const auto timer = std::make_shared<asio::steady_timer>(thread_, when - clock_.Now());
  timer->async_wait([timer, task = std::move(task)](const asio::error_code&) mutable { task(); });
}

void TimerQueue::Post(Task task) {
  if (const MutexLock lock(mutex_); !stopped_) return asio::post(thread_, std::move(task));
  task();
}

void TimerQueue::Stop() {
  if (const MutexLock lock(mutex_); std::exchange(stopped_, true)) return;
  // What the running task has posted enters the queue only when that task returns.
  asio::post(thread_, [this] { asio::post(thread_, [this] { thread_.stop(); }); });
  thread_.join();
}

}  // namespace seshat
