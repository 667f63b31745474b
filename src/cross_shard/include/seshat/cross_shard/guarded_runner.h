// GuardedRunner: takes this node's stages across shards whose commands cannot travel to their
// shards, such as scripts. It runs all that wait as one GuardedRound after another, and has the
// Bundler commit the results. While too many of them conflict, it leaves them to the coordinator.
// Source: docs/design.md#guards.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "seshat/cross_shard/bundler.h"
#include "seshat/cross_shard/guarded_round.h"

namespace seshat {

// Threads: IsOpen and Submit are thread-safe; the rest is owned by the lane's executor, which must
// be the bundler's.
class GuardedRunner final : public GuardedCommands, public RoundLoop<GuardedRunner, GuardedStage> {
 public:
  GuardedRunner(ShardCalls calls, std::shared_ptr<ScriptRunner> scripts,
                std::shared_ptr<Bundler> bundler);

  bool IsOpen() const override { return calls_.Now() >= closed_until_.load(); }
  void Submit(std::vector<std::string> commands, std::size_t room, bool awaits_run,
              UniqueFunction<void(UnitOutcome)> done) override;

 private:
  friend RoundLoop;
  void OnTurn(bool has_stages) { bundler_->ExpectUnits(has_stages); }
  // Refuses those that need a shard that is down.
  std::vector<GuardedStage> TakeRequests();
  Future<CallStatus> ServeRound(std::vector<GuardedStage> stages);

  bool NamesWrittenKey(const GuardedStage& stage) const;
  // Answers the stages of a round that has run.
  Future<CallStatus> Commit(std::shared_ptr<GuardedRound> round);
  void End(GuardedStage& stage, UnitOutcome outcome);

  const std::shared_ptr<ScriptRunner> scripts_;
  const std::shared_ptr<Bundler> bundler_;
  ParkedPart written_;  // the keys that the last round has written, in all shards
  int credit_;          // for stages that are refused
  int doublings_ = 0;   // of the time until the next trial
  std::atomic<MonotonicTime> closed_until_{MonotonicTime()};
};

}  // namespace seshat
