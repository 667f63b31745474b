// An Executor on a thread of its own, with an Asio event loop that sockets share. Private to the
// TCP server.
#pragma once

#include <asio/executor_work_guard.hpp>
#include <asio/io_context.hpp>
#include <asio/steady_timer.hpp>
#include <map>
#include <string>
#include <thread>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"

namespace seshat {

// Many Posts while the thread is busy cost one wake-up: tasks wait in one queue that is emptied in
// one turn of the loop.
// Threads: thread-safe, except where a member says otherwise.
// Lifetime: outlives the turns of other threads that post to it.
class IoExecutor final : public Executor {
 public:
  // Starts the thread. `thread_name` is cut to 15 bytes. `clock` outlives this.
  IoExecutor(const std::string& thread_name, const Clock& clock);
  // Stops.
  ~IoExecutor() override;

  void Post(UniqueFunction<void()> task) override SESHAT_EXCLUDES(mutex_);
  void PostAt(MonotonicTime when, UniqueFunction<void()> task) override;

  // `at_turn_end` runs on the thread after each turn of tasks. Pre: nothing has been posted yet.
  void SetTurnEnd(UniqueFunction<void()> at_turn_end) { at_turn_end_ = std::move(at_turn_end); }

  // For sockets whose handlers are to run on this thread, between turns.
  asio::io_context& context() { return context_; }

  // Runs what has been posted until now, then joins the thread. What is posted later, and what
  // waits for its time, is dropped. May be called twice; not from the thread itself.
  void Stop() SESHAT_EXCLUDES(mutex_);

 private:
  void Wake() SESHAT_EXCLUDES(mutex_);
  void RunTasks() SESHAT_EXCLUDES(mutex_);
  void ArmTimer();
  void RunDue();
  void EndTurn();

  const Clock& clock_;
  asio::io_context context_{1};
  asio::executor_work_guard<asio::io_context::executor_type> work_{context_.get_executor()};

  // Owned by the loop's thread.
  UniqueFunction<void()> at_turn_end_;
  asio::steady_timer timer_{context_};
  std::multimap<MonotonicTime, UniqueFunction<void()>> timed_;
  MonotonicTime armed_for_ = kNever;

  Mutex mutex_;
  std::vector<UniqueFunction<void()>> tasks_ SESHAT_GUARDED_BY(mutex_);
  bool woken_ SESHAT_GUARDED_BY(mutex_) = false;
  bool stopped_ SESHAT_GUARDED_BY(mutex_) = false;

  std::thread thread_;
};

}  // namespace seshat
