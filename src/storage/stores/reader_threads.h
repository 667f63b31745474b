// ReaderThreads: the port ParallelReader as a pool of threads with one queue.
//
// Their number suits a disk's queue, not the cores. All but one start with the first work.
#pragma once

#include <pthread.h>

#include <array>
#include <atomic>
#include <cstddef>
#include <deque>
#include <functional>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/read_ahead.h"

namespace seshat {

// Threads: thread-safe; Stop from one thread, and not from a task.
class ReaderThreads final : public ParallelReader {
 public:
  static constexpr std::size_t kThreads = 48;
  // Of one RunAll, with its caller. The other threads stay free for other clients.
  static constexpr std::size_t kWidthMax = 32;

  ReaderThreads();
  ~ReaderThreads() override { Stop(); }
  ReaderThreads(const ReaderThreads&) = delete;
  ReaderThreads& operator=(const ReaderThreads&) = delete;

  void RunAll(std::size_t count, const std::function<void(std::size_t)>& read) override
      SESHAT_EXCLUDES(mutex_);
  void Post(UniqueFunction<void()> task) override SESHAT_EXCLUDES(mutex_);
  // Runs the posted tasks and ends the threads. Later tasks are dropped. May be called twice.
  void Stop() SESHAT_EXCLUDES(mutex_);

 private:
  struct FanOut;

  // The first thread starts the others, so that no caller waits for that or passes on its priority.
  void RunFirst() SESHAT_EXCLUDES(mutex_);
  void RunOther() { Run(wakes_[++others_started_]); }
  void Run(CondVar& wake) SESHAT_EXCLUDES(mutex_);
  // False: there will be none.
  bool AwaitWork(CondVar& wake) SESHAT_REQUIRES(mutex_);
  void WakeOne() SESHAT_EXCLUDES(mutex_);
  void TakePart(FanOut& fan_out) SESHAT_EXCLUDES(mutex_);

  Mutex mutex_;
  // One for each thread. In glibc, signaling a shared one may wait for threads that it woke
  // earlier.
  std::array<CondVar, kThreads> wakes_;
  std::atomic<std::size_t> others_started_ = 0;
  // The last one is woken first, because its stack is still in the CPU's cache.
  std::vector<CondVar*> idle_ SESHAT_GUARDED_BY(mutex_);
  // These come before tasks, because each holds up a thread that has other work.
  std::vector<FanOut*> fan_outs_ SESHAT_GUARDED_BY(mutex_);
  std::deque<UniqueFunction<void()>> tasks_ SESHAT_GUARDED_BY(mutex_);
  bool is_stopping_ SESHAT_GUARDED_BY(mutex_) = false;
  pthread_t first_ = {};
};

}  // namespace seshat
