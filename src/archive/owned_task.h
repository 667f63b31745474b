// Tasks that end with their owner: the owner cancels them by being destroyed.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "seshat/base/error.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/executor.h"

namespace seshat {

// A callback for any thread. It runs `task` on `executor`, if `owner` is still there.
template <typename Task>
auto OwnedCallback(Executor& executor, std::weak_ptr<const void> owner, Task task) {
  return [&executor, owner = std::move(owner), task = std::move(task)](auto... results) mutable {
    if (owner.expired()) return;
    executor.Post(
        [owner, call = std::bind_front(std::move(task), std::move(results)...)]() mutable {
          if (const auto alive = owner.lock()) call();
        });
  };
}

// Calls `Result<bool> Step()` until it returns true or fails. Each step is a task of its own, so
// that long jobs can share `worker`.
template <typename Job>
void RunInSteps(Executor& worker, std::weak_ptr<Job> job, UniqueFunction<void(Status)> done) {
  worker.Post([&worker, job = std::move(job), done = std::move(done)]() mutable {
    const std::shared_ptr<Job> alive = job.lock();
    if (alive == nullptr) return;
    const Result<bool> is_done = alive->Step();
    if (!is_done) return done(std::unexpected(is_done.error()));
    *is_done ? done({}) : RunInSteps(worker, std::move(job), std::move(done));
  });
}

}  // namespace seshat
