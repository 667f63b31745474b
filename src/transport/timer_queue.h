// The thread that runs the transport's timers: back-off, and the deadlines of handshakes and calls.
#pragma once

#include <asio/steady_timer.hpp>
#include <asio/thread_pool.hpp>

#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/clock.h"

namespace seshat {

// Runs tasks one after another. Bounding what is queued is the poster's duty.
// Threads: thread-safe.
class TimerQueue {
 public:
  using Task = UniqueFunction<void()>;

  // Lifetime: `clock` must outlive this.
  explicit TimerQueue(const Clock& clock);
  ~TimerQueue() { Stop(); }

  // Runs `task` at or soon after `when`, unless stopped before.
  void At(MonotonicTime when, Task task);
  // Runs `task` as soon as possible, whatever happens; on the caller's thread once stopped.
  void Post(Task task);
  // Runs what was posted, forgets what was timed, and waits for the thread. Idempotent.
  void Stop();

 private:
  const Clock& clock_;
  Mutex mutex_;
  bool stopped_ SESHAT_GUARDED_BY(mutex_) = false;
  asio::thread_pool thread_{1};
  // Asio opens its descriptors for the first timer, and throws if none are left by then.
  const asio::steady_timer first_timer_{thread_};
};

}  // namespace seshat
