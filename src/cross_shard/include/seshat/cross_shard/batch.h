// Batch: commands on keys of any shards as one transaction. It runs them until all that a run has
// read is locked and unchanged, and then logs one decision.
// Source: docs/design.md#writes-across-shards.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "seshat/cross_shard/batch_run.h"

namespace seshat {

// Threads: owned by the lane's executor, but for a run: until that ends, its thread has the batch.
// Lifetime: the commands outlive it, and it outlives Commit.
class Batch {
 public:
  struct Setup {
    BatchTerms terms = {};  // without the term
    AvoidedSlots avoided = {};
    std::vector<TransactionId> delivered = {};  // earlier decisions, for the home to forget
  };

  Batch(ShardCalls calls, std::shared_ptr<ScriptRunner> scripts,
        std::vector<BatchCommand*> commands, Setup setup);

  // On success the first size() commands have their outcomes, durably. If it is turned away or has
  // failures(), nothing was applied, and the commands may be in another batch at once. Other
  // failures are the home's.
  Future<CallStatus> Commit();
  std::size_t size() const { return commands_.size(); }
  // After an error: the shards that have caused it.
  const std::map<GroupId, CallFailure>& failures() const { return failures_; }

  // After OK.
  Future<CallStatus> Deliver() { return transaction_->Deliver(); }
  // Set: the home keeps the decision until it is told to forget it.
  const std::optional<TransactionId>& kept_decision() const { return kept_decision_; }
  bool has_logged() const { return has_logged_; }

 private:
  // One transaction.
  Future<CallStatus> Attempt();
  // After a permanent failure: leaves the second half of the commands to later batches, until the
  // one that causes it is alone and gets the error. False: no command can have caused it.
  bool Isolate(const CallFailure& failure);
  Future<CallStatus> Lock(CommandScope scope);
  // Fetches what the commands name. The first time, shards also compare the watched keys.
  Future<CallStatus> Prepare(bool is_first);
  Future<CallStatus> Run();
  // Of what the run has read without a lock. It also confirms new locks.
  Future<CallStatus> Validate(bool& is_valid);
  // A command has one time for all its keys, so it may use TTLs only if its shards' clocks agree.
  // `elapsed` is the duration of the attempt, during which their times were sampled.
  CallStatus CheckClocks(Duration elapsed);
  Future<CallStatus> Fetch(FetchRequests requests);
  Future<CallStatus> Stage();
  Future<CallStatus> Decide();
  // Runs `work`, which may read gathered rows, where it may block and wait.
  Future<CallStatus> RunElsewhere(WaitingTask::Options options,
                                  std::function<Result<CallStatus>(WaitingTask&)> work);
  CommandScope DeclaredScope() const;
  bool IsLocked(const CommandScope& scope) const;

  const ShardCalls calls_;
  const std::shared_ptr<ScriptRunner> scripts_;
  std::vector<BatchCommand*> commands_;
  Setup setup_;
  bool has_scripts_ = false;
  bool has_watches_ = false;
  bool needs_space_ = false;
  CommandScope read_;  // by all runs so far
  std::map<GroupId, CallFailure> failures_;
  std::optional<TransactionId> kept_decision_;
  bool has_logged_ = false;

  // Of this attempt.
  bool waits_ = false;  // for the locks of others and for parts; otherwise it overtakes parts
  Credit order_turns_;  // while it overtakes
  std::optional<ShardReader> reader_;
  std::optional<ShardTransaction> transaction_;
  std::optional<BatchRun> run_;
  std::vector<std::pair<UnixMillis, GroupId>> times_;  // that shards have reported
  BatchRun::End end_ = BatchRun::End::kRepeat;
};

}  // namespace seshat
