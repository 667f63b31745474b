// ProposalGate: the way of a data group's commands into its log.
//
// Scripts run at the leader before they are in the log, one round at a time
// (apply/script_round.h). While they run, other commands wait here. A round first tries to run
// early, beside the writes in flight. If that fails it drains them, and holds new ones meanwhile.
// Everything goes through here, expiry too: a write that overtook such a round would make it run
// again.
//
// A round ends with its time slice, so the clients of a shard, and the shards of a node, take
// turns.
//
// Before that, clients' writes wait in order of arrival while too many are in flight.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/ports/executor.h"
#include "seshat/replica/command_waiter.h"
#include "seshat/replica/proposal_batch.h"
#include "seshat/routing/round_delay.h"
#include "seshat/routing/routing.h"
#include "seshat/routing/script_lease.h"

namespace seshat {

// A command of a round of scripts.
struct RoundCommand {
  std::string_view bytes;
  MonotonicTime deadline;                  // it does not start after this
  std::optional<Reply>* killed = nullptr;  // its reply, once it was killed
};
// Without commands: an early round was abandoned.
struct RoundOutcome {
  std::vector<CommandOutcome> commands;  // what each comes to, once `finished` is applied
  std::string finished;                  // for the log
  bool is_read = false;  // it has changed nothing, and was linearizable without the log
  bool has_used_slice = false;
};
// As ScriptRunner::Run.
using RunScripts =
    std::function<Result<RoundOutcome>(const std::vector<RoundCommand>&, bool is_early)>;

// Of a command whose deadline has passed before it could run.
CommandOutcome TimedOutBehindScripts();

// Threads: thread-safe.
class ProposalGate : public std::enable_shared_from_this<ProposalGate> {
 public:
  using Done = UniqueFunction<void(std::vector<CommandOutcome>)>;

  // `run_scripts` is called on ServicePorts::scripts. Shard 1 needs no `lease`.
  // Lifetime: `routing` outlives every call.
  ProposalGate(Routing& routing, GroupId id, std::shared_ptr<ShardGroup> group,
               RunScripts run_scripts, std::shared_ptr<ScriptLease> lease = nullptr)
      : routing_(routing),
        group_(std::move(group)),
        id_(id),
        run_scripts_(std::move(run_scripts)),
        lease_(std::move(lease)) {}

  // As ProposeBatch. `deadline` is the client's. Commands are not applied, with kResourceExhausted,
  // if they still wait at its QueueDeadline or HoldDeadline, or wait for a script that is busy
  // (the message is BUSY). `may_skip_log`: scripts that write nothing are answered as reads, and
  // their replies not kept. Pre: then no earlier copy of the commands can still run; it might write
  // after the reply.
  void Propose(std::vector<std::string> commands, const TraceContext& trace, MonotonicTime deadline,
               Done done, bool may_skip_log = false) SESHAT_EXCLUDES(mutex_);
  // A command of the leader itself. Only scripts of this shard delay it.
  void ProposeInternal(std::string command, UniqueFunction<void(CommandOutcome)> done)
      SESHAT_EXCLUDES(mutex_);

  // Call it a few times a second. Commands that have waited too long get an error, and a script is
  // stopped when its own client has given up.
  void Tick() SESHAT_EXCLUDES(mutex_);

  // The service ends. Drops the commands that wait: their stages keep this gate alive.
  void Clear() SESHAT_EXCLUDES(mutex_);

  // Of commands on their way through the log.
  std::size_t bytes_in_flight() const { return bytes_in_flight_.load(std::memory_order_relaxed); }

 private:
  struct Batch {
    std::vector<std::string> commands;
    Done done;
    TraceContext trace;
    MonotonicTime held_until;
    bool may_skip_log = false;
    bool has_scripts = false;
    bool is_slow = false;                           // it has outlasted a round
    bool is_statistics = false;                     // FUNCTION STATS alone
    std::vector<CommandOutcome> outcomes = {};      // of its first commands, from earlier rounds
    std::size_t reply_bytes = 0;                    // of `outcomes`, for DropIfOverLimit
    std::vector<std::optional<Reply>> killed = {};  // see RoundCommand
    Credit credit = {};

    // The remaining commands get `rest`.
    void Finish(const CommandOutcome& rest);
  };
  using Batches = std::vector<Batch>;
  enum class Phase {
    kOpen,
    kWaiting,  // scripts wait for the previous round, and for all writes if MustDrain
    kPosted,   // they wait for their thread
    kRunning,
  };
  // Of one round: they are one entry of the log.
  static constexpr std::size_t kRoundCommandsMax = 1000;
  static constexpr int kDrainedRoundsMax = 63;

  void Admit(Batch batch) SESHAT_EXCLUDES(mutex_);
  // True: the caller is to send it now.
  bool PassOrHold(Batch& batch) SESHAT_EXCLUDES(mutex_);
  void RefuseOverdue() SESHAT_EXCLUDES(mutex_);
  void Send(Batch batch);
  void OnSent(bool is_round) SESHAT_EXCLUDES(mutex_);
  bool MustDrain() const SESHAT_REQUIRES(mutex_);
  // Returns whether the round is early.
  bool BeginRound() SESHAT_EXCLUDES(mutex_);
  // After a failure the next rounds drain, and more of them each time.
  void OnEarlyRound(bool has_failed) SESHAT_EXCLUDES(mutex_);
  // Whether scripts can run now; then the caller has to call PostRound.
  bool MayBegin() SESHAT_REQUIRES(mutex_);
  // Pre: the applied round still counts as in flight, and its clients have no replies yet.
  void DelayNextRound(std::size_t requests, std::size_t commands, Duration commit_time)
      SESHAT_EXCLUDES(mutex_);
  void OnDelayTimeout(std::uint64_t number) SESHAT_EXCLUDES(mutex_);
  void PostRound();
  void RunRound() SESHAT_EXCLUDES(mutex_);
  void ProposeRound(Batches round, RoundOutcome outcome, bool is_early) SESHAT_EXCLUDES(mutex_);
  Batches TakeScripts() SESHAT_EXCLUDES(mutex_);
  // Lets the others go on.
  void EndRound() SESHAT_EXCLUDES(mutex_);
  void OnRound(const CommandOutcome& outcome, Batches round, std::vector<CommandOutcome> runs)
      SESHAT_EXCLUDES(mutex_);

  Routing& routing_;
  const std::shared_ptr<ShardGroup> group_;
  const GroupId id_;
  const RunScripts run_scripts_;
  const std::shared_ptr<ScriptLease> lease_;
  const std::shared_ptr<CreditQueue> admissions_ = std::make_shared<CreditQueue>(
      CreditAmount{routing_.env.options.proposals_max, routing_.env.options.proposal_bytes_max});
  AbsenceReport absences_;
  std::atomic<std::size_t> bytes_in_flight_{0};

  Mutex mutex_;
  Phase phase_ SESHAT_GUARDED_BY(mutex_) = Phase::kOpen;
  std::size_t in_flight_ SESHAT_GUARDED_BY(mutex_) = 0;  // batches that were sent
  bool has_round_in_flight_ SESHAT_GUARDED_BY(mutex_) = false;
  int rounds_to_drain_ SESHAT_GUARDED_BY(mutex_) = 0;
  int backoff_rounds_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::deque<Batch> held_ SESHAT_GUARDED_BY(mutex_);
  RoundDelay delay_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t delay_number_ SESHAT_GUARDED_BY(mutex_) = 0;  // timers of earlier delays do nothing
};

}  // namespace seshat
