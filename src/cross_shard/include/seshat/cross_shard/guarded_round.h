// GuardedRound: runs some stages on gathered rows without locks, each on its own, and turns what
// each has read and written into a unit for a bundle. It changes nothing but memory.
// Source: docs/design.md#guards.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "seshat/cross_shard/batch_run.h"
#include "seshat/cross_shard/shard_transaction.h"

namespace seshat {

struct GuardedStage {
  std::vector<BatchCommand> commands = {};  // without a session: the bundle makes them count once
  std::size_t room = 0;                     // for their replies
  bool awaits_run = false;
  UniqueFunction<void(UnitOutcome)> done = {};

  // Set by the round.
  enum class End {
    kNotRun,    // the round has ended before
    kRefused,   // it needs the coordinator
    kAnswered,  // its outcomes are final, and depend on no key
    kGuarded,   // its outcomes are final once `unit` is ordered
  };
  End end = End::kNotRun;
  std::shared_ptr<Unit> unit = nullptr;
  std::vector<KeyMark> written_keys = {};
};

// Threads: owned by the lane's executor, and while the commands run by the thread of that.
class GuardedRound : public std::enable_shared_from_this<GuardedRound> {
 public:
  // `timeout`: for each call to a shard.
  GuardedRound(ShardCalls calls, std::shared_ptr<ScriptRunner> scripts,
               std::vector<GuardedStage> stages, AvoidedSlots avoided, Duration timeout);

  // Once. No stage begins after `until`, and if none has begun by then, it fails at once.
  Future<CallStatus> Run(MonotonicTime until);
  // Unless Run has succeeded, only their `done` may be used.
  std::vector<GuardedStage>& stages() { return stages_; }
  const std::map<GroupId, CallFailure>& failures() const { return transaction_.failures(); }

 private:
  struct StageRun {
    std::vector<BatchCommand*> commands = {};
    std::unique_ptr<BatchRun> run = nullptr;
  };

  enum class Phase { kWaiting, kRunning, kOverdue };

  Future<CallStatus> FetchAndRun();
  Future<CallStatus> Fetch();
  CallStatus RunStages(const WaitingTask& task);
  void Finish(CallStatus result);
  // Errors: the store's.
  Status RunStage(GuardedStage& stage, StageRun& its);
  void MakeUnit(GuardedStage& stage, BatchRun& run) const;

  const ShardCalls calls_;
  const std::shared_ptr<ScriptRunner> scripts_;
  std::vector<GuardedStage> stages_;
  const AvoidedSlots avoided_;
  ShardReader reader_;
  ShardTransaction transaction_;  // it only fetches
  std::vector<StageRun> runs_;    // by stage
  std::uint64_t clock_correction_ = 0;
  std::uint64_t text_changes_ = 0;
  std::size_t unit_bytes_ = 0;
  std::atomic<Phase> phase_{Phase::kWaiting};
  UniqueFunction<void(CallStatus)> done_;  // null once Run has its result
};

}  // namespace seshat
