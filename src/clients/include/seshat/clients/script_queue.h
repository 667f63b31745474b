// ScriptQueue: the executor of scripts. A script that waits for another node leaves the thread, but
// keeps the one Lua state, so other tasks must wait for it.
#pragma once

#include <deque>
#include <utility>

#include "seshat/ports/executor.h"

namespace seshat {

// Threads: thread-safe, but Hold is for its own tasks. Lifetime: it outlives its tasks.
class ScriptQueue final : public Executor {
 public:
  explicit ScriptQueue(Executor& thread) : thread_(thread) {}

  void Post(UniqueFunction<void()> task) override { thread_.Post(InTurn(std::move(task))); }
  void PostAt(MonotonicTime when, UniqueFunction<void()> task) override {
    thread_.PostAt(when, InTurn(std::move(task)));
  }

  // No further task starts until the one given to Release.
  void Hold() { is_held_ = true; }
  void Release(UniqueFunction<void()> task) {
    thread_.Post([this, task = std::move(task)]() mutable {
      is_held_ = false;
      waiting_.push_front(std::move(task));
      RunWaiting();
    });
  }

 private:
  UniqueFunction<void()> InTurn(UniqueFunction<void()> task) {
    return [this, task = std::move(task)]() mutable {
      waiting_.push_back(std::move(task));
      RunWaiting();
    };
  }
  void RunWaiting() {
    while (!is_held_ && !waiting_.empty()) {
      UniqueFunction<void()> task = std::move(waiting_.front());
      waiting_.pop_front();
      task();
    }
  }

  Executor& thread_;
  bool is_held_ = false;
  std::deque<UniqueFunction<void()>> waiting_;  // at most one task for each shard, and a batch
};

}  // namespace seshat
