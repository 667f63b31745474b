// The ports on the operating system: time, randomness, threads, and ending the process.
#pragma once

#include <cstdint>
#include <string>
#include <thread>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/mutex.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/fatal.h"
#include "seshat/ports/rng.h"

namespace seshat {

// Threads: thread-safe.
class SystemClock final : public Clock {
 public:
  MonotonicTime Now() const override;
  UnixMillis WallNow() const override;
  Duration ThreadCpuTime() const override;
};

// The kernel's generator: good for secrets.
// Threads: thread-safe.
class SystemRng final : public Rng {
 public:
  std::uint64_t Next() override;
};

// Logs why and ends the process at once, without destructors: they would flush or acknowledge what
// must not be trusted any more.
// Threads: thread-safe.
class ProcessFatalHandler final : public FatalHandler {
 public:
  static constexpr int kExitStatus = 70;  // "internal software error" of sysexits.h

  [[noreturn]] void StopNode(const Error& why) override;
  [[noreturn]] void AwaitStop() override;
};

// Background: clients' requests come first while the processors are busy.
enum class ThreadPriority : std::uint8_t { kNormal, kBackground };

// How the tasks that a thread takes at once share their output.
enum class TaskBatching : std::uint8_t {
  kNone,
  kTurn,         // they are one Turn, so none may block
  kCompletions,  // they have one CompletionBatch
};

// The Executor port as one named thread.
// Takes everything that waits at once and wakes only when it was asleep: one wake per batch. While
// it is asleep a dispatched task runs on the thread that brings it.
// Threads: thread-safe; Stop not from its own thread. Lifetime: outlives the turns that post to it.
class ThreadExecutor final : public Executor {
 public:
  // `name`: at most 15 characters, as the kernel has it. Lifetime: `clock` outlives it.
  ThreadExecutor(std::string name, const Clock& clock,
                 ThreadPriority priority = ThreadPriority::kNormal,
                 TaskBatching batching = TaskBatching::kNone);
  // Stops.
  ~ThreadExecutor() override;

  void Post(UniqueFunction<void()> task) override;
  void Dispatch(UniqueFunction<void()> task) override;
  void PostAt(MonotonicTime when, UniqueFunction<void()> task) override;

  // How long the tasks that it last took have been running. Zero if it is idle.
  Duration BusyFor() SESHAT_EXCLUDES(mutex_);
  // Runs what has been posted, drops timers that are not due, and ends the thread. What is posted
  // later is dropped. May be called twice. Pre: called from no task.
  void Stop();

 private:
  struct Timer {
    MonotonicTime when;
    std::uint64_t number = 0;  // timers of the same moment run in the order posted
    UniqueFunction<void()> task;
  };

  void Run();
  void RunBatch(std::vector<UniqueFunction<void()>>& batch);
  void WakeAfterTurn();
  bool BeginDispatch() SESHAT_EXCLUDES(mutex_);
  void EndDispatch() SESHAT_EXCLUDES(mutex_);
  // Waits for work; false when there will be none.
  bool TakeBatch(std::vector<UniqueFunction<void()>>& batch) SESHAT_EXCLUDES(mutex_);
  void MoveDueTimers(std::vector<UniqueFunction<void()>>& batch, MonotonicTime now)
      SESHAT_REQUIRES(mutex_);

  const std::string name_;
  const Clock& clock_;
  const ThreadPriority priority_;
  const TaskBatching batching_;

  Mutex mutex_;
  CondVar wake_;
  std::vector<UniqueFunction<void()>> posted_ SESHAT_GUARDED_BY(mutex_);
  std::vector<Timer> timers_ SESHAT_GUARDED_BY(mutex_);  // a heap, the earliest first
  std::uint64_t timers_posted_ SESHAT_GUARDED_BY(mutex_) = 0;
  MonotonicTime busy_since_ SESHAT_GUARDED_BY(mutex_);
  bool is_asleep_ SESHAT_GUARDED_BY(mutex_) = false;
  bool is_dispatching_ SESHAT_GUARDED_BY(mutex_) = false;
  bool wakes_after_dispatch_ SESHAT_GUARDED_BY(mutex_) = false;
  bool is_stopping_ SESHAT_GUARDED_BY(mutex_) = false;

  std::thread thread_;
};

}  // namespace seshat
