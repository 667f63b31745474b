#include "cross_shard/routing_stage.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <utility>

#include "cross_shard/coordinator.h"
#include "cross_shard/scattered_reads.h"
#include "seshat/apply/command_scope.h"
#include "seshat/base/check.h"
#include "seshat/replica/outcome_replies.h"

namespace seshat {
namespace {

// Between attempts, doubled each time. Most locks last for a few syncs.
constexpr Duration kFirstPause = std::chrono::microseconds(500);
constexpr std::size_t kDoublingsMax = 5;
// Then a command queues for a lock of its own: transactions that follow each other leave no gap.
constexpr std::size_t kLockConflictsMax = 3;
constexpr Duration kPauseWithoutShard = std::chrono::milliseconds(100);

constexpr std::size_t kBundleCommandsMax = 512;
constexpr std::size_t kBundleBytesMax = 1 << 20;

}  // namespace

RoutingStage::RoutingStage(StageSetup its_setup, std::shared_ptr<ScriptRunner> scripts,
                           std::vector<Answer> answers, std::optional<MonotonicTime> waits_until)
    : Stage(std::move(its_setup), kFirstDataGroup),
      calls_(setup()),
      scripts_(std::move(scripts)),
      waits_until_(waits_until) {
  answers_ = std::move(answers);
}

template <typename Function>
auto RoutingStage::WhileRunning(Function function) {
  return [weak = weak_from_this(), this, function = std::move(function)](auto... results) mutable {
    if (const auto alive = weak.lock(); alive && !finished()) function(std::move(results)...);
  };
}

void RoutingStage::TakeNext() {
  while (next_ < answers_.size() && answers_[next_].unsent == nullptr) ++next_;
  if (next_ == answers_.size()) return Finish();
  turn_ = {.until = calls_.Now() + env().options.request_timeout};
  if (TakeBundle()) return;
  const Answer& answer = answers_[next_];
  const std::optional<TurnedAway> why = answer.WhyTurnedAway();
  if (why && why != TurnedAway::kBehind) return OnTurnedAway(*why);
  Retry();
}

bool RoutingStage::FitsInBundle(const CommandSpec& spec, const CommandNumber& retry) {
  // Scripts and EXEC have no key at a fixed place.
  return spec.keys.first != 0 && retry.session == 0 &&
         !Has(spec.flags, CommandFlag::kBlocking | CommandFlag::kAlone);
}

bool RoutingStage::Add(const CommandSpec& spec, std::string command) {
  if (answers_.size() >= kBundleCommandsMax || added_bytes_ >= kBundleBytesMax) return false;
  added_bytes_ += command.size();
  answers_.push_back(
      {.spec = &spec,
       .unsent = std::make_unique<UnsentCommand>(UnsentCommand{.encoded = std::move(command)})});
  return true;
}

bool RoutingStage::TakeBundle() {
  if (next_ < single_until_) return false;
  std::vector<std::string> commands;
  for (const Answer& answer : std::span(answers_).subspan(next_)) {
    // Those that were turned away are settled. Their locks would turn others away in turn.
    if (answer.settled || !FitsInBundle(*answer.spec, answer.unsent->retry)) break;
    commands.push_back(answer.unsent->encoded);
  }
  single_until_ = next_ + commands.size();
  if (commands.size() < kBundleCommandsMin) return false;
  turn_.coordinator =
      std::make_shared<Coordinator>(calls_, scripts_, *env().commands.Find("exec"),
                                    UnsentCommand{.encoded = EncodeTransaction({}, commands)}, "");
  RunBundle(commands.size());
  return true;
}

void RoutingStage::RunBundle(std::size_t count) {
  const auto on_reply = [this, count](Reply reply) {
    if (WhyTurnedAway(reply) && turn_.attempts++ == 0) return RunBundle(count);
    if (IsNotApplied(reply)) return TakeNext();  // one by one: most of them may work
    for (std::size_t i = 0; i < count; ++i) {
      answers_[next_ + i].unsent.reset();
      Settle(next_ + i, reply.IsError() ? reply : std::move(reply.items[i]));
    }
    TakeNext();
  };
  turn_.coordinator->Attempt(/*has_waited=*/false).Then(WhileRunning(on_reply));
}

void RoutingStage::Retry() {
  if (calls_.is_stopping()) return OnReply(NotApplied("this node is stopping"));
  if (end_of_waiting_) return OnReply(*end_of_waiting_);
  DataCommand decoded;
  SESHAT_CHECK(DecodeDataCommand(command().encoded, decoded).has_value());
  const std::shared_ptr<const RoutingTable> table = calls_.table();
  const auto route = table->Find(ScopeOf(decoded, env().commands));
  if (!route) return OnReply(route.error());
  if (*route == nullptr && IsScattered(spec())) {
    return Scatter(calls_, spec(), decoded).Then(WhileRunning([this](Reply reply) {
      OnReply(std::move(reply));
    }));
  }
  if (turn_.needs_coordinator || turn_.has_waited ||
      table->NeedsCoordinator(*route, spec(), command().retry)) {
    return Coordinate(*route != nullptr);
  }
  SendTo(**route);
}

void RoutingStage::SendTo(const ShardRoute& route) {
  group_ = route.id;  // a blocking command may go on to wait there
  call_ = calls_.Send(route.id, spec(), command(), setup().client,
                      WhileRunning([this](Answer answer) { OnAnswer(std::move(answer)); }));
}

void RoutingStage::OnAnswer(Answer answer) {
  if (answer.unsent != nullptr) command().may_be_applied |= answer.unsent->may_be_applied;
  if (const std::optional<TurnedAway> why = answer.WhyTurnedAway()) return OnTurnedAway(*why);
  if (!answer.needs_log) return Conclude(std::move(answer));
  command().kind = ForwardKind::kWrites;
  Retry();
}

void RoutingStage::Coordinate(bool is_in_one_shard) {
  if (turn_.coordinator == nullptr) {
    const std::shared_ptr<const User> user = client()->GetUser();
    turn_.coordinator = std::make_shared<Coordinator>(calls_, scripts_, spec(), command(),
                                                      user->MayDoEverything() ? "" : user->name);
  }
  turn_.coordinator->Attempt(turn_.has_waited)
      .Then(WhileRunning([this, is_in_one_shard](Reply reply) {
        if (!turn_.coordinator->nothing_yet()) return OnReply(std::move(reply));
        const std::shared_ptr<Coordinator> coordinator = std::move(turn_.coordinator);
        command().encoded = coordinator->nothing_yet()->command;
        // In one shard it can wait in the state, and keep its place in the queue.
        if (is_in_one_shard && !turn_.has_waited && turn_.lock_conflicts == kLockConflictsMax) {
          turn_.needs_coordinator = false;
          return Retry();
        }
        BeginWaiting(*coordinator);
      }));
}

void RoutingStage::OnReply(Reply reply) {
  if (const std::optional<TurnedAway> why = WhyTurnedAway(reply)) return OnTurnedAway(*why);
  // It has only queued for a lock. In its own shard there is no such limit.
  if (turn_.lock_conflicts >= kLockConflictsMax && reply == TooLargeAcrossShards()) {
    turn_ = {.until = turn_.until, .has_waited = turn_.has_waited, .is_too_large = true};
    return Retry();
  }
  if (!turn_.has_waited) clients().NoteIfSlow(*client(), command().encoded, age());
  Conclude({.reply = std::move(reply)});
}

void RoutingStage::OnTurnedAway(TurnedAway why) {
  env().Count("commands_turned_away_total",
              "Attempts that found a slot locked or in another shard, and were repeated.");
  if (calls_.Now() >= turn_.until) return Conclude({.reply = ReplyOf(why)});
  // A script may have asked for a key that its arguments do not name.
  const bool must_lock = (why == TurnedAway::kElsewhere && command().runs_scripts) ||
                         (why == TurnedAway::kLocked && !IsScattered(spec()) &&
                          !turn_.is_too_large && ++turn_.lock_conflicts >= kLockConflictsMax);
  if (must_lock && !std::exchange(turn_.needs_coordinator, true)) return Retry();
  const Duration pause = kFirstPause * (1 << std::min(turn_.attempts++, kDoublingsMax));
  lane().PushAt(calls_.Now() + pause, WhileRunning([this] { Retry(); }));
}

void RoutingStage::Conclude(Answer answer) {
  LeaveLine();
  // A client's own number stays valid when it is turned away. A copy may still be on its way.
  if (command().may_be_applied && IsNotApplied(answer.Decoded())) {
    answer = {.reply = OutcomeUnknown("a leader was lost, and the command could not be repeated")};
  }
  answers_[next_] = {.spec = &spec(),
                     .settled = true,
                     .reply = std::move(answer.reply),
                     .encoded = std::move(answer.encoded)};
  TakeNext();
}

void RoutingStage::BeginWaiting(const Coordinator& coordinator) {
  if (!std::exchange(turn_.has_waited, true)) {
    if (!waits_until_)
      waits_until_ = EndOfWaiting(started_at(), coordinator.nothing_yet()->timeout_ms);
    if (*waits_until_ != kNever) {
      lane().PushAt(*waits_until_, WhileRunning([this] { StopWaiting(Reply::NullArray()); }));
    }
    setup().owner->OnStageWaits();
  }
  if (end_of_waiting_) return OnReply(*end_of_waiting_);
  is_waiting_ = true;
  ++waits_;
  awaited_.clear();
  for (const auto& [row_key, revision] : coordinator.Revisions()) {
    std::vector<std::string>& arguments = awaited_[calls_.table()->ShardOf(SlotOfRow(row_key))];
    if (arguments.empty()) arguments.emplace_back(kAwaitChange);
    arguments.insert(arguments.end(), {row_key, std::to_string(revision.value())});
  }
  if (!in_line_) {
    const auto line = lane().wait_lines().try_emplace(coordinator.nothing_yet()->signature).first;
    in_line_ = {line, line->second.insert(line->second.end(), this)};
  }
  if (in_line_->line->second.front() == this) AwaitChanges();
}

void RoutingStage::LeaveLine() {
  if (!in_line_) return;
  const auto [line, place] = *in_line_;
  in_line_.reset();
  const bool was_first = place == line->second.begin();
  line->second.erase(place);
  if (line->second.empty()) {
    lane().wait_lines().erase(line);
  } else if (was_first) {
    static_cast<RoutingStage*>(line->second.front())->AwaitChanges();
  }
}

void RoutingStage::AwaitChanges() {
  for (const auto& [group, arguments] : awaited_) AwaitChange(group, arguments);
}

void RoutingStage::AwaitChange(GroupId group, std::vector<std::string> arguments) {
  const auto again = [this, group, arguments, wait = waits_] {
    if (is_waiting_ && wait == waits_) AwaitChange(group, arguments);
  };
  const auto on_reply = [this, again, wait = waits_](const Reply& reply) {
    if (!is_waiting_ || wait != waits_) return;
    const std::optional<TurnedAway> why = WhyTurnedAway(reply);
    if (reply.IsError() && why != TurnedAway::kElsewhere && !calls_.is_stopping()) {
      const Duration pause = why ? Duration::zero() : kPauseWithoutShard;
      return lane().PushAt(calls_.Now() + pause, WhileRunning(again));
    }
    is_waiting_ = false;
    turn_ = {.until = calls_.Now() + env().options.request_timeout, .has_waited = true};
    Retry();
  };
  const std::vector<std::string_view> call(arguments.begin(), arguments.end());
  calls_.Call(group, ForwardKind::kReads, call).Then(WhileRunning(on_reply));
}

void RoutingStage::StopWaiting(Reply reply) {
  if (finished() || !turn_.has_waited) return;
  end_of_waiting_ = std::move(reply);
  if (std::exchange(is_waiting_, false)) OnReply(*end_of_waiting_);
}

void RoutingStage::OnAbandoned() {
  if (finished()) return;
  LeaveLine();
  if (const std::shared_ptr<Stage> call = call_.lock()) call->Abandon();
  if (turn_.coordinator != nullptr) turn_.coordinator->Cancel();
  Finish();
}

}  // namespace seshat
