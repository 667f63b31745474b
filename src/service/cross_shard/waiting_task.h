// WaitingTask: straight-line code on an executor that may block, which can also wait for calls that
// the lane makes. It does so on a Fiber, without holding the thread.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>

#include "routing/shard_calls.h"
#include "seshat/base/fiber.h"

namespace seshat {

// Threads: owned by its executor, and by the lane while it waits.
class WaitingTask : public std::enable_shared_from_this<WaitingTask> {
 public:
  struct Options {
    bool runs_scripts = false;  // else it runs on the read pool
    bool may_wait = true;       // else it needs no stack of its own
  };
  using Body = std::function<Reply(WaitingTask&)>;

  // Gives the result of `body`, which may use all that belongs to the coroutine that awaits it.
  static Future<Reply> Run(const ShardCalls& calls, const Options& options, Body body);
  WaitingTask(ShardCalls calls, const Options& options, Body body,
              UniqueFunction<void(Reply)> done);
  // A body that waits gets an error reply, and must then end.
  ~WaitingTask();

  // In the body: runs `call` on the lane, and returns its result.
  Reply Await(UniqueFunction<Future<Reply>()> call);

 private:
  void Begin();
  void Continue();

  const ShardCalls calls_;
  const Options options_;
  Executor& executor_;
  Body body_;
  UniqueFunction<void(Reply)> done_;
  std::unique_ptr<Fiber> fiber_;
  UniqueFunction<Future<Reply>()> call_;
  Reply reply_;  // of the call, and in the end of the body
  bool is_cancelled_ = false;
};

}  // namespace seshat
