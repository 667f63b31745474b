// WaitingTask: straight-line code on an executor that may block, which can also wait for calls that
// the lane makes. It does so on a Fiber, without holding the thread.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <utility>

#include "seshat/base/fiber.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {

// Threads: owned by its executor, and by the lane while it waits.
class WaitingTask : public std::enable_shared_from_this<WaitingTask> {
 public:
  struct Options {
    bool runs_scripts = false;  // else it runs on the read pool
    bool may_wait = true;       // else it needs no stack of its own
  };
  using Body = std::function<CallStatus(WaitingTask&)>;

  // Gives the result of `body`, which may use all that belongs to the coroutine that awaits it.
  static Future<CallStatus> Run(const ShardCalls& calls, const Options& options, Body body);
  WaitingTask(ShardCalls calls, const Options& options, Body body,
              UniqueFunction<void(CallStatus)> done);
  // A body that waits gets a failure, and must then end.
  ~WaitingTask();

  // In the body: runs `call` on the lane, and returns its result.
  template <typename T>
  CallResult<T> Await(UniqueFunction<Future<CallResult<T>>()> call) {
    CallResult<T> result;
    Suspend([&](Resume resume) {
      call().Then([&result, resume = std::move(resume)](CallResult<T> value) mutable {
        result = std::move(value);
        resume();
      });
    });
    if (is_cancelled_) return CallUnavailable("this node is stopping");
    return result;
  }

  // The node is being destroyed, so the body must only return.
  bool is_cancelled() const { return is_cancelled_; }

 private:
  using Resume = UniqueFunction<void()>;

  void Suspend(UniqueFunction<void(Resume)> call);
  void Begin();
  void Continue();

  const ShardCalls calls_;
  const Options options_;
  Executor& executor_;
  Body body_;
  UniqueFunction<void(CallStatus)> done_;
  std::unique_ptr<Fiber> fiber_;
  UniqueFunction<void(Resume)> call_;
  CallStatus result_;  // of the body
  bool is_cancelled_ = false;
};

}  // namespace seshat
