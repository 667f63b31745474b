#include "seshat/routing/proposal_gate.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <optional>
#include <utility>

#include "seshat/apply/data_command.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/base/ascii_case.h"
#include "seshat/ports/completion_batch.h"
#include "seshat/ports/fatal.h"
#include "seshat/ports/turn.h"
#include "seshat/routing/leader_client.h"

namespace seshat {
namespace {

constexpr Duration kGroupTimePollInterval = std::chrono::milliseconds(2);

// FUNCTION STATS, which tells of the script that everybody waits for.
bool IsStatistics(std::string_view bytes) {
  DataCommand command;
  return DecodeDataCommand(bytes, command) && command.arguments.size() == 2 &&
         EqualsIgnoringCase(command.arguments[0], "function") &&
         EqualsIgnoringCase(command.arguments[1], "stats");
}

// The steps of transactions hold locks, and confirmations free memory, so they do not queue.
bool IsCommandOfNode(const std::vector<std::string>& commands) {
  DataCommand command;
  if (commands.size() != 1 || !DecodeDataCommand(commands.front(), command) ||
      command.arguments.empty())
    return false;
  const CommandSpec* const spec = DataCommandTable().Find(command.arguments.front());
  return spec != nullptr && !IsCommandOfClient(*spec);
}

std::size_t TotalBytesOf(const std::vector<std::string>& commands) {
  std::size_t bytes = 0;
  for (const std::string& command : commands) bytes += command.size();
  return bytes;
}

// No reply: an earlier attempt may have been applied, which only the command's own node knows.
CommandOutcome Busy(const Reply& busy) {
  return CommandOutcome::NotApplied(Error(ErrorCode::kResourceExhausted, busy.text), kNoNode);
}

// Adds the outcomes that are missing.
void AnswerWhileBusy(const Routing& routing, const Reply& busy,
                     const std::vector<std::string>& commands,
                     std::vector<CommandOutcome>& outcomes) {
  while (outcomes.size() < commands.size()) {
    std::optional<ScriptStatus> script;
    if (IsStatistics(commands[outcomes.size()]))
      script = routing.clients.running_script.Describe(routing.env.Now());
    outcomes.push_back(script ? CommandOutcome::Applied(ScriptStatistics(*script)) : Busy(busy));
  }
}

}  // namespace

CommandOutcome TimedOutBehindScripts() {
  return CommandOutcome::NotApplied(
      Error(ErrorCode::kResourceExhausted,
            "timed out in the leader's queue for scripts (limits.request_ms_max)"),
      kNoNode);
}

void ProposalGate::Batch::Finish(const CommandOutcome& rest) {
  outcomes.resize(commands.size(), rest);
  done(std::move(outcomes));
}

void ProposalGate::Propose(std::vector<std::string> commands, const TraceContext& trace,
                           MonotonicTime deadline, Done done, bool may_skip_log) {
  const CreditAmount amount{commands.size(), TotalBytesOf(commands)};
  Batch batch{.commands = std::move(commands),
              .done = std::move(done),
              .trace = trace,
              .held_until = HoldDeadline(routing_.env.options, deadline),
              .may_skip_log = may_skip_log,
              .credit = admissions_->TryAcquire(amount)};
  if (batch.credit || IsCommandOfNode(batch.commands)) return Admit(std::move(batch));
  auto start = [self = shared_from_this(), batch = std::move(batch)](Credit credit) mutable {
    batch.credit = std::move(credit);
    if (batch.credit) return self->Admit(std::move(batch));
    const Error why = self->group_->IsLeader()
                          ? Error(ErrorCode::kResourceExhausted,
                                  "timed out behind other writes (limits.request_ms_max)")
                          : Error(ErrorCode::kUnavailable, "this node does not lead");
    batch.Finish(CommandOutcome::NotApplied(why, self->group_->Leader()));
  };
  admissions_->Acquire(amount, QueueDeadline(routing_.env.options, deadline), std::move(start));
}

void ProposalGate::Admit(Batch batch) {
  absences_.Update(routing_.absent_nodes, *group_);
  batch.has_scripts = std::ranges::any_of(batch.commands, MayRunScripts);
  batch.is_statistics =
      batch.has_scripts && batch.commands.size() == 1 && IsStatistics(batch.commands.front());
  if (!batch.has_scripts || id_ == kFirstDataGroup || lease_->Covers(batch.commands)) {
    if (PassOrHold(batch)) Send(std::move(batch));
    return;
  }
  // Shard 1 has the scripts that were loaded, and the users.
  routing_.router.CatchUp(kFirstDataGroup, [self = shared_from_this(), batch = std::move(batch)](
                                               const Status& status) mutable {
    if (!status) return batch.Finish(CommandOutcome::NotApplied(status.error(), kNoNode));
    self->PassOrHold(batch);
  });
}

void ProposalGate::ProposeInternal(std::string command, UniqueFunction<void(CommandOutcome)> done) {
  Batch batch{.commands = {},
              .done =
                  [done = std::move(done)](std::vector<CommandOutcome> outcomes) mutable {
                    done(std::move(outcomes.front()));
                  },
              .trace = {},
              .held_until = routing_.env.Now() + routing_.env.options.request_timeout};
  batch.commands.push_back(std::move(command));
  absences_.Update(routing_.absent_nodes, *group_);
  if (PassOrHold(batch)) Send(std::move(batch));
}

bool ProposalGate::PassOrHold(Batch& batch) {
  bool begins = false;
  {
    const MutexLock lock(mutex_);
    if (!batch.has_scripts &&
        (phase_ == Phase::kOpen || (phase_ != Phase::kRunning && !MustDrain()))) {
      ++in_flight_;
      return true;
    }
    if (batch.has_scripts) {
      delay_.OnScriptRequest();
    } else {
      delay_.Cancel();
    }
    held_.push_back(std::move(batch));
    if (phase_ == Phase::kOpen) phase_ = Phase::kWaiting;
    begins = MayBegin();
  }
  if (routing_.clients.BusyReply()) RefuseOverdue();
  if (begins) PostRound();
  return false;
}

void ProposalGate::Tick() {
  routing_.clients.running_script.KillIfOverdue(routing_.env.Now(),
                                                routing_.env.options.request_timeout);
  RefuseOverdue();
  // The writes in flight at a former leader may take long to learn their outcomes.
  admissions_->Expire(group_->IsLeader() ? routing_.env.Now() : kNever);
  if (absences_.names_nodes()) absences_.Update(routing_.absent_nodes, *group_);
}

void ProposalGate::RefuseOverdue() {
  const std::optional<Reply> busy = routing_.clients.BusyReply();
  const MonotonicTime now = routing_.env.Now();
  Batches refused;
  {
    const MutexLock lock(mutex_);
    std::erase_if(held_, [&](Batch& batch) {
      if (!busy && now < batch.held_until) return false;
      refused.push_back(std::move(batch));
      return true;
    });
  }
  for (Batch& batch : refused) {
    if (busy) AnswerWhileBusy(routing_, *busy, batch.commands, batch.outcomes);
    batch.Finish(TimedOutBehindScripts());
  }
}

void ProposalGate::Clear() {
  admissions_->Clear();
  std::deque<Batch> dropped;  // destroyed outside of the lock
  const MutexLock lock(mutex_);
  dropped.swap(held_);
}

void ProposalGate::Send(Batch batch) {
  const std::size_t bytes = TotalBytesOf(batch.commands);
  bytes_in_flight_.fetch_add(bytes, std::memory_order_relaxed);
  ProposeBatch(
      *group_, std::move(batch.commands), batch.trace,
      [self = shared_from_this(), bytes, credit = std::move(batch.credit),
       done = std::move(batch.done)](std::vector<CommandOutcome> outcomes) mutable {
        CompletionBatch::Add([self = std::move(self), bytes, credit = std::move(credit),
                              done = std::move(done), outcomes = std::move(outcomes)]() mutable {
          self->bytes_in_flight_.fetch_sub(bytes, std::memory_order_relaxed);
          self->OnSent(/*is_round=*/false);
          done(std::move(outcomes));
        });
      },
      routing_.env.StageReplyBytesMax());
}

void ProposalGate::OnSent(bool is_round) {
  {
    const MutexLock lock(mutex_);
    if (is_round) {
      has_round_in_flight_ = false;
    } else {
      --in_flight_;
    }
    if (!MayBegin()) return;
  }
  PostRound();
}

bool ProposalGate::MustDrain() const {
  return rounds_to_drain_ > 0;
}

bool ProposalGate::BeginRound() {
  const MutexLock lock(mutex_);
  phase_ = Phase::kRunning;
  if (rounds_to_drain_ > 0) --rounds_to_drain_;
  return in_flight_ > 0;
}

void ProposalGate::OnEarlyRound(bool has_failed) {
  const MutexLock lock(mutex_);
  backoff_rounds_ =
      has_failed ? std::min(2 * backoff_rounds_ + 1, kDrainedRoundsMax) : backoff_rounds_ / 2;
  if (has_failed) rounds_to_drain_ = backoff_rounds_;
}

bool ProposalGate::MayBegin() {
  if (phase_ != Phase::kWaiting || has_round_in_flight_ || delay_.is_active()) return false;
  if (in_flight_ > 0 && MustDrain()) return false;
  phase_ = Phase::kPosted;
  return true;
}

void ProposalGate::DelayNextRound(std::size_t requests, std::size_t commands,
                                  Duration commit_time) {
  std::optional<Duration> timeout;
  std::uint64_t number = 0;
  {
    const MutexLock lock(mutex_);
    // A lone client has nobody to wait for, and other writes are never delayed.
    if (requests + held_.size() < 2 || !std::ranges::all_of(held_, &Batch::has_scripts)) return;
    timeout = delay_.Start(requests, commands, commit_time);
    if (!timeout) return;
    number = ++delay_number_;
  }
  routing_.env.ports.scripts->PostAt(routing_.env.Now() + *timeout,
                                     [weak = weak_from_this(), number] {
                                       if (const auto self = weak.lock())
                                         self->OnDelayTimeout(number);
                                     });
}

void ProposalGate::OnDelayTimeout(std::uint64_t number) {
  {
    const MutexLock lock(mutex_);
    if (number != delay_number_) return;
    delay_.OnTimeout();
    if (!MayBegin()) return;
  }
  PostRound();
}

void ProposalGate::PostRound() {
  routing_.env.ports.scripts->Post([self = shared_from_this()] { self->RunRound(); });
}

ProposalGate::Batches ProposalGate::TakeScripts() {
  const MutexLock lock(mutex_);
  Batches round;
  std::size_t commands = 0;
  std::erase_if(held_, [&](Batch& batch) {
    if (!batch.has_scripts || commands >= kRoundCommandsMax) return false;
    if (batch.is_slow && !round.empty()) return false;  // the others would wait for its reply
    // In the round of an endless script, FUNCTION STATS would never be answered.
    if (!round.empty() && batch.is_statistics != round.front().is_statistics) return false;
    commands += batch.commands.size();
    round.push_back(std::move(batch));
    return true;
  });
  return round;
}

void ProposalGate::RunRound() {
  RefuseOverdue();
  // The clock is about to jump by the downtime, which would shorten the TTLs that scripts set now.
  const bool is_leader = group_->IsLeader();
  if (is_leader && !group_->KnowsTime() && !routing_.env.stopping) {
    return routing_.env.ports.scripts->PostAt(routing_.env.Now() + kGroupTimePollInterval,
                                              [weak = weak_from_this()] {
                                                if (const auto self = weak.lock()) self->RunRound();
                                              });
  }
  Batches round = TakeScripts();
  if (round.empty()) return EndRound();  // they were refused while they waited
  std::vector<RoundCommand> commands;
  for (Batch& batch : round) {
    batch.killed.resize(batch.commands.size());
    for (std::size_t i = batch.outcomes.size(); i < batch.commands.size(); ++i) {
      commands.push_back({batch.commands[i], batch.held_until, &batch.killed[i]});
    }
  }
  if (!is_leader) {
    OnRound(CommandOutcome::NotApplied(Error(ErrorCode::kUnavailable, "this node does not lead"),
                                       group_->Leader()),
            std::move(round), {});
    return EndRound();
  }
  const bool is_early = BeginRound();
  Result<RoundOutcome> outcome = run_scripts_(commands, is_early);
  if (!outcome) {
    const bool has_moved = outcome.error().code() == ErrorCode::kNotFound;  // the replica
    if (!has_moved)
      routing_.env.ports.fatal->StopNode(std::move(outcome).error().WithContext("scripts"));
    OnRound(
        CommandOutcome::NotApplied(Error(ErrorCode::kCancelled, "this node is stopping"), kNoNode),
        std::move(round), {});
    return EndRound();
  }
  if (routing_.env.stopping) {
    // Shutdown stops all scripts. Other nodes send theirs to the next leader.
    const Error why(ErrorCode::kFailedPrecondition, "this node is stopping");
    OnRound(CommandOutcome::NotApplied(why, kNoNode), std::move(round), {});
    return EndRound();
  }
  if (outcome->commands.empty()) {
    OnEarlyRound(/*has_failed=*/true);
    OnRound(CommandOutcome::Applied(Reply::Null()), std::move(round), {});
    return EndRound();
  }
  // A command that is left for the next round might be logged, and these be run again after it.
  if (outcome->is_read && outcome->commands.size() == commands.size() &&
      std::ranges::all_of(round, &Batch::may_skip_log)) {
    const Turn turn;  // wakes each I/O thread once
    OnRound(CommandOutcome::Applied(Reply::Ok()), std::move(round), std::move(outcome->commands));
    return EndRound();
  }
  ProposeRound(std::move(round), *std::move(outcome), is_early);
}

void ProposalGate::ProposeRound(Batches round, RoundOutcome outcome, bool is_early) {
  const TraceContext trace = round.front().trace;
  std::vector<Proposal> proposals;
  proposals.push_back(
      {.command = std::move(outcome.finished),
       .waiter = MakeCommandWaiter([self = shared_from_this(), proposed_at = routing_.env.Now(),
                                    is_early, was_short = !outcome.has_used_slice,
                                    round = std::move(round), runs = std::move(outcome.commands)](
                                       const CommandOutcome& applied) mutable {
         CompletionBatch::Add([self = std::move(self), proposed_at, is_early, was_short, applied,
                               round = std::move(round), runs = std::move(runs)]() mutable {
           const bool has_effect =
               applied.kind == CommandOutcome::Kind::kApplied && !applied.reply.IsNull();
           if (is_early) self->OnEarlyRound(!has_effect);
           if (has_effect && was_short) {
             self->DelayNextRound(round.size(), runs.size(),
                                  self->routing_.env.Now() - proposed_at);
           }
           self->OnRound(applied, std::move(round), std::move(runs));
           self->OnSent(/*is_round=*/true);
         });
       }),
       .trace = trace});
  {
    const MutexLock lock(mutex_);
    has_round_in_flight_ = true;
  }
  group_->Propose(std::move(proposals));
  EndRound();
}

void ProposalGate::EndRound() {
  RefuseOverdue();
  Batches others;
  bool begins = false;
  {
    const MutexLock lock(mutex_);
    std::erase_if(held_, [&](Batch& batch) {
      if (batch.has_scripts) return false;
      others.push_back(std::move(batch));
      return true;
    });
    in_flight_ += others.size();
    phase_ = held_.empty() ? Phase::kOpen : Phase::kWaiting;
    begins = MayBegin();
  }
  if (begins) PostRound();
  for (Batch& batch : others) Send(std::move(batch));
}

void ProposalGate::OnRound(const CommandOutcome& outcome, Batches round,
                           std::vector<CommandOutcome> runs) {
  const bool is_applied = outcome.kind == CommandOutcome::Kind::kApplied;
  // Null: something has changed under the scripts, such as by an entry of the previous leader.
  if (!is_applied || outcome.reply.IsNull()) runs.clear();
  auto run = runs.begin();
  auto batch = round.begin();
  for (; batch != round.end(); ++batch) {
    for (; run != runs.end() && batch->outcomes.size() < batch->commands.size(); ++run) {
      DropIfOverLimit(run->reply, batch->reply_bytes, routing_.env.StageReplyBytesMax());
      batch->outcomes.push_back(std::move(*run));
      batch->is_slow = true;
    }
    if (is_applied && batch->outcomes.size() < batch->commands.size()) break;
    batch->Finish(outcome);
  }
  if (batch == round.end()) return;
  const MutexLock lock(mutex_);
  if (batch->is_slow) held_.push_back(std::move(*batch++));
  held_.insert(held_.begin(), std::make_move_iterator(batch), std::make_move_iterator(round.end()));
  if (phase_ == Phase::kOpen) phase_ = Phase::kWaiting;
}

}  // namespace seshat
