// Coordinator: takes the commands across shards of all nodes, and commits all that wait as one
// Batch after another. Hot keys therefore make batches larger, not queues longer. It works on the
// leader of shard 1. Source: docs/design.md#writes-across-shards.
#pragma once

#include <atomic>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "seshat/cross_shard/batch.h"
#include "seshat/cross_shard/obstacles.h"
#include "seshat/cross_shard/step_timeout.h"
#include "seshat/routing/batch_delay.h"

namespace seshat {

// Threads: Submit and is_busy are thread-safe; the rest is owned by the lane's executor.
class Coordinator final : public CommandCoordinator,
                          public std::enable_shared_from_this<Coordinator> {
 public:
  Coordinator(ShardCalls calls, std::shared_ptr<ScriptRunner> scripts);

  void Submit(std::vector<std::string> commands, MonotonicTime deadline,
              UniqueFunction<void(std::vector<CommandOutcome>)> done) override;
  // Whether a batch is under way, or being delivered.
  bool is_busy() const { return is_busy_.load(); }

 private:
  // The commands of one stage. They run in order, maybe in several batches.
  struct Request {
    std::vector<BatchCommand> commands;
    UniqueFunction<void(std::vector<CommandOutcome>)> done;
    MonotonicTime arrived_at;
    MonotonicTime held_until;
    bool awaits_delivery = false;
    bool has_scripts = false;
    bool is_slow = false;         // it has outlasted a batch
    bool has_used_share = false;  // in the last batch
    MonotonicTime pauses_until;
    std::vector<CommandOutcome> outcomes = {};  // of its first commands
    std::size_t reply_bytes = 0;
    std::size_t in_batch = 0;  // so many of its next commands
  };
  using Requests = std::list<Request>;

  void Enqueue(Requests one);
  void Wake();
  void WakeAt(MonotonicTime time);
  Future<CallStatus> Serve();
  std::vector<BatchCommand*> TakeCommands();
  // False: it has to wait.
  bool Admit(const Request& request, BatchCommand& command) const;
  Future<CallStatus> RunBatch(std::vector<BatchCommand*> commands);
  // The first `count` commands of the batch have outcomes. Returns the requests that are complete,
  // but await the delivery. One that the batch has cut off goes to the end of the queue.
  Requests TakeOutcomes(std::size_t count);
  // After the delivery: the request that has used up the batch's time lets the others go first.
  void PauseSlowRequest(MonotonicTime batch_begun_at);
  // The decision is delivered.
  void Forget(const TransactionId& decision);
  void FailBatch(const CallFailure& failure);
  // Gives the remaining commands the outcome `rest`, and removes the request.
  Requests::iterator Finish(Requests::iterator request, const CommandOutcome& rest);
  void ArmTimer();
  void OnTimer();

  const ShardCalls calls_;
  const std::shared_ptr<ScriptRunner> scripts_;
  std::shared_ptr<Obstacles> obstacles_;  // made with the first batch
  Requests queue_;
  BatchDelay delay_{128};
  std::atomic<bool> is_busy_{false};
  bool is_timer_armed_ = false;
  StepTimeout timeout_;                   // for the steps of the next batch
  std::vector<TransactionId> delivered_;  // decisions that the home has yet to forget
};

}  // namespace seshat
