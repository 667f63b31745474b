#include "seshat/cross_shard/coordinator.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "seshat/ports/time_slice.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/leader_client.h"
#include "seshat/routing/space_check.h"

namespace seshat {
namespace {

constexpr std::size_t kBatchCommandsMax = 2048;
constexpr std::size_t kBatchRequestBytesMax = 4 << 20;
// Well below the age at which ShardUpkeep delivers a decision again.
constexpr Duration kTimerInterval = std::chrono::milliseconds(25);

CommandOutcome Unavailable(std::string why) {
  return CommandOutcome::NotApplied(Error(ErrorCode::kUnavailable, std::move(why)), kNoNode);
}

}  // namespace

Coordinator::Coordinator(ShardCalls calls, std::shared_ptr<ScriptRunner> scripts)
    : calls_(std::move(calls)), scripts_(std::move(scripts)) {}

void Coordinator::Submit(std::vector<std::string> commands, MonotonicTime deadline,
                         UniqueFunction<void(std::vector<CommandOutcome>)> done) {
  const Environment& env = calls_.env();
  Requests one(1);
  Request& request = one.front();
  request.done = std::move(done);
  request.arrived_at = env.Now();
  request.held_until = HoldDeadline(env.options, deadline);
  request.commands.resize(commands.size());
  bool may_write = false;
  for (std::size_t i = 0; i < commands.size(); ++i) {
    BatchCommand& command = request.commands[i];
    command.bytes = std::move(commands[i]);
    may_write |= Decode(command, env.commands);
    request.has_scripts |= command.decoded.origin.runs_scripts;
    // Key counts and surveys do not wait for locks.
    request.awaits_delivery |=
        command.decoded.origin.awaits_delivery || command.scope.slots.IsAll();
  }
  // Reads may run twice, unless they would then see a later write of their request. One that finds
  // no room for its reply must stop those behind it, which may be in the next batch.
  may_write = may_write || (commands.size() > 1 && env.KeepsAllReplies());
  for (BatchCommand& command : request.commands) {
    command.keeps_reply = may_write && command.decoded.origin.session != 0;
  }
  calls_.lane().Push([self = shared_from_this(), one = std::move(one)]() mutable {
    self->Enqueue(std::move(one));
  });
}

void Coordinator::Enqueue(Requests one) {
  if (delay_.IsActive(calls_.Now())) {
    delay_.OnRequest(one.front().has_scripts);
  } else {
    delay_.OnLateRequests(1);
  }
  queue_.splice(queue_.end(), one);
  Wake();
}

void Coordinator::Wake() {
  ArmTimer();
  if (queue_.empty() || is_busy_.exchange(true)) return;
  // After the requests that have arrived in the same turn.
  calls_.lane().Push([self = shared_from_this()] { self->Serve(); });
}

Future<CallStatus> Coordinator::Serve() {
  const std::shared_ptr<Coordinator> self = shared_from_this();
  if (obstacles_ == nullptr) {
    obstacles_ = std::make_shared<Obstacles>(calls_, [weak = weak_from_this()] {
      if (const auto alive = weak.lock()) alive->Wake();
    });
  }
  while (!queue_.empty()) {
    const std::shared_ptr<ShardGroup> home =
        calls_.routing().router.FindReplica(kFirstDataGroup).group;
    if (calls_.is_stopping() || home == nullptr || !home->IsLeader()) {
      const CommandOutcome refusal = Unavailable(
          calls_.is_stopping() ? "this node is stopping" : "this node does not lead shard 1");
      while (!queue_.empty()) Finish(queue_.begin(), refusal);
      break;
    }
    if (delay_.IsActive(calls_.Now())) {
      WakeAt(delay_.until());
      break;
    }
    obstacles_->AddLeaderless();
    std::vector<BatchCommand*> commands = TakeCommands();
    if (commands.empty()) break;
    delay_.OnSent();
    std::ignore = co_await RunBatch(std::move(commands));
  }
  is_busy_ = false;
  ArmTimer();
  co_return CallStatus();
}

std::vector<BatchCommand*> Coordinator::TakeCommands() {
  std::vector<BatchCommand*> taken;
  std::size_t bytes = 0;
  const MonotonicTime now = calls_.Now();
  const bool is_script_busy = calls_.routing().clients.BusyReply().has_value();
  for (Request& request : queue_) {
    if (request.has_scripts && is_script_busy) continue;  // OnTimer refuses it
    if (request.pauses_until > now) continue;
    if (request.is_slow && !taken.empty()) continue;  // the others would wait for its reply
    for (BatchCommand& command : std::span(request.commands).subspan(request.outcomes.size())) {
      if (!Admit(request, command)) break;
      bytes += command.bytes.size();
      if (!taken.empty() && bytes > kBatchRequestBytesMax) return taken;
      taken.push_back(&command);
      ++request.in_batch;
      if (taken.size() == kBatchCommandsMax) return taken;
    }
  }
  return taken;
}

bool Coordinator::Admit(const Request& request, BatchCommand& command) const {
  if (command.verdict) return true;
  const Environment& env = calls_.env();
  if (command.needs_space) command.verdict = SpaceRefusal(env);  // the decision is logged here
  const Obstacle* const obstacle = command.verdict ? nullptr : obstacles_->Find(command);
  if (obstacle == nullptr) return true;
  const Duration waited = env.Now() - std::max(request.arrived_at, obstacle->since);
  if (obstacle->kind == Obstacle::Kind::kFull ||
      (obstacle->kind == Obstacle::Kind::kUnreachable && waited >= env.options.leaderless_wait)) {
    command.verdict = obstacle->why;
  }
  return command.verdict.has_value();
}

Future<CallStatus> Coordinator::RunBatch(std::vector<BatchCommand*> commands) {
  const Environment& env = calls_.env();
  const MonotonicTime begun_at = env.Now();
  Batch::Setup setup{
      .terms = {.timeout = timeout_.value(), .full_shards = obstacles_->FullShards()},
      .avoided = obstacles_->Avoided(),
      .delivered = std::exchange(delivered_, {})};
  Batch batch(calls_, scripts_, std::move(commands), setup);
  const CallStatus committed = co_await batch.Commit();
  if (!committed || !batch.has_logged()) {
    delivered_.insert(delivered_.end(), setup.delivered.begin(), setup.delivered.end());
  }
  timeout_.Adapt(env.Now() - begun_at, committed.has_value(), env.options);
  if (!committed) {
    for (const auto& [shard, why] : batch.failures()) obstacles_->Add(shard, why);
    if (batch.failures().empty() && !committed.error().IsTurnedAway()) {
      FailBatch(committed.error());
    }
    for (Request& request : queue_) request.in_batch = 0;
    co_return committed;
  }
  env.Count("cross_shard_batches_total", "Batches that this node has coordinated.");

  // The locks hide that the shards have yet to write, so most clients need not wait for that.
  const Future<CallStatus> delivery;
  batch.Deliver().Then([weak = weak_from_this(), id = batch.kept_decision(),
                        done = PromiseOf(delivery)](const CallStatus& result) mutable {
    if (const auto self = weak.lock(); self && id && result) self->Forget(*id);
    done(result);
  });
  const std::size_t queued = queue_.size();
  const bool has_only_scripts = std::ranges::all_of(queue_, &Request::has_scripts);
  Requests awaiting = TakeOutcomes(batch.size());
  if (has_only_scripts) delay_.OnAnswered(queued - queue_.size(), begun_at, env.Now());
  const CallTimeout timeout(calls_, env.Now() + timeout_.value());
  std::ignore = co_await timeout.Watch(delivery);
  PauseSlowRequest(begun_at);
  for (Request& request : awaiting) request.done(std::move(request.outcomes));
  co_return committed;
}

void Coordinator::PauseSlowRequest(MonotonicTime batch_begun_at) {
  const MonotonicTime now = calls_.Now();
  for (Request& request : queue_) {
    if (!std::exchange(request.has_used_share, false)) continue;
    request.pauses_until = now + PauseAfter(now - batch_begun_at);
    WakeAt(request.pauses_until);
  }
}

void Coordinator::WakeAt(MonotonicTime time) {
  calls_.lane().PushAt(time, [weak = weak_from_this()] {
    if (const auto alive = weak.lock()) alive->Wake();
  });
}

void Coordinator::Forget(const TransactionId& decision) {
  if (decision.term == Term()) {
    ForgetDecision(calls_, decision);
    return;
  }
  delivered_.push_back(decision);  // with the next decision, if there is one soon
  ArmTimer();
}

Coordinator::Requests Coordinator::TakeOutcomes(std::size_t count) {
  Requests awaiting;
  Requests cut_off;
  for (auto request = queue_.begin(); request != queue_.end();) {
    const bool has_run = request->in_batch > 0 && count > 0;
    for (std::size_t left = std::exchange(request->in_batch, 0); left > 0 && count > 0;
         --left, --count) {
      CommandOutcome& outcome = request->commands[request->outcomes.size()].outcome;
      DropIfOverLimit(outcome.reply, request->reply_bytes, calls_.env().StageReplyBytesMax());
      request->has_used_share = outcome.has_used_share;
      request->outcomes.push_back(std::move(outcome));
    }
    if (request->outcomes.size() < request->commands.size()) {
      request->is_slow |= has_run;
      const auto unfinished = request++;
      if (has_run) cut_off.splice(cut_off.end(), queue_, unfinished);
    } else if (request->awaits_delivery || request->has_used_share) {
      awaiting.splice(awaiting.end(), queue_, request++);
    } else {
      request = Finish(request, {});
    }
  }
  queue_.splice(queue_.end(), cut_off);
  return awaiting;
}

void Coordinator::FailBatch(const CallFailure& failure) {
  const Reply& error = failure.reply;
  CommandOutcome outcome = Unavailable(ReasonOf(error));
  if (failure.kind == CallFailure::Kind::kOutcomeUnknown) {
    outcome = CommandOutcome::Unknown(Error(ErrorCode::kOutcomeUnknown, ReasonOf(error)));
  }
  for (auto request = queue_.begin(); request != queue_.end();) {
    const std::size_t count = std::exchange(request->in_batch, 0);
    if (count == 0) {
      ++request;
      continue;
    }
    request->outcomes.resize(request->outcomes.size() + count, outcome);
    request = Finish(request, Unavailable(ReasonOf(error)));
  }
}

Coordinator::Requests::iterator Coordinator::Finish(Requests::iterator request,
                                                    const CommandOutcome& rest) {
  request->outcomes.resize(request->commands.size(), rest);
  request->done(std::move(request->outcomes));
  return queue_.erase(request);
}

void Coordinator::ArmTimer() {
  if ((queue_.empty() && delivered_.empty()) || std::exchange(is_timer_armed_, true)) return;
  calls_.lane().PushAt(calls_.Now() + kTimerInterval, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->OnTimer();
  });
}

void Coordinator::OnTimer() {
  is_timer_armed_ = false;
  const std::optional<Reply> busy = calls_.routing().clients.BusyReply();
  const auto refusal = [](std::string why) {
    return CommandOutcome::NotApplied(Error(ErrorCode::kResourceExhausted, std::move(why)),
                                      kNoNode);
  };
  // A batch without scripts does not need the thread that is busy.
  const bool is_batch_blocked = busy && std::ranges::any_of(queue_, [](const Request& request) {
                                  return request.in_batch > 0 && request.has_scripts;
                                });
  for (auto request = queue_.begin(); request != queue_.end();) {
    if (request->in_batch == 0 && (is_batch_blocked || (busy && request->has_scripts))) {
      request = Finish(request, refusal(busy->text));
    } else if (request->in_batch == 0 && calls_.Now() >= request->held_until) {
      request =
          Finish(request, refusal("timed out while its slots were in use (limits.request_ms_max)"));
    } else {
      ++request;
    }
  }
  if (!is_busy_ && !delay_.IsActive(calls_.Now())) {
    for (const TransactionId& id : std::exchange(delivered_, {})) ForgetDecision(calls_, id);
  }
  Wake();
}

}  // namespace seshat
