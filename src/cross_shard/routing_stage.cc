#include "seshat/cross_shard/routing_stage.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <ranges>
#include <utility>

#include "seshat/apply/command_scope.h"
#include "seshat/base/check.h"
#include "seshat/cross_shard/scattered_reads.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/read_stage.h"
#include "seshat/routing/write_stage.h"

namespace seshat {
namespace {

// Between attempts, doubled each time. The shard map follows a move within a few syncs.
constexpr Duration kFirstPause = std::chrono::microseconds(500);
constexpr std::size_t kDoublingsMax = 5;
constexpr Duration kPauseWithoutShard = std::chrono::milliseconds(100);
constexpr Duration kPauseWithoutMemory = std::chrono::milliseconds(10);
// A command that takes over a line and is woken so soon has found what the one before left.
constexpr Duration kBurstGapMax = std::chrono::milliseconds(10);
constexpr std::size_t kBurstAttemptsMax = 256;

}  // namespace

RoutingStage::RoutingStage(StageSetup its_setup, std::vector<Answer> answers,
                           std::optional<MonotonicTime> waits_until)
    : Stage(std::move(its_setup), kFirstDataGroup), calls_(setup()), waits_until_(waits_until) {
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
  const std::optional<TurnedAway> why = answers_[next_].reply.turned_away;
  if (why == TurnedAway::kOverBound || why == TurnedAway::kNoRoom) return Finish();
  if (setup().owner != nullptr && reply_bytes_ >= kStageReplyBytesTarget) {
    answers_[next_].Replace(ReplyOf(TurnedAway::kNoRoom));
    return Finish();
  }
  // The coordinator says kElsewhere of a command that is better run in its own shard.
  const bool prefers_shard = why == TurnedAway::kElsewhere && !command().runs_scripts;
  if (!prefers_shard && SendBundle()) return;
  if (why && why != TurnedAway::kBehind) return OnTurnedAway(*why);
  Retry();
}

bool RoutingStage::SendBundle() {
  std::vector<std::size_t> indexes;
  for (std::size_t i = next_; i < answers_.size(); ++i) {
    const Answer& answer = answers_[i];
    if (answer.unsent == nullptr) continue;
    if (!WriteStage::MayShareCoordinator(*answer.spec, answer.unsent->role) ||
        answer.unsent->retry.session != 0)
      break;
    indexes.push_back(i);
  }
  // Only a connection can go on from a reply that has found no room.
  if (indexes.size() < 2 || calls_.is_stopping() || setup().owner == nullptr) return false;
  StageSetup bundle_setup = setup();
  bundle_setup.owner = nullptr;
  bundle_setup.started_at = calls_.Now();
  const std::shared_ptr<const RoutingTable> table = calls_.table();
  const auto bundle =
      std::make_shared<WriteStage>(std::move(bundle_setup), table,
                                   *table->FindGroup(kFirstDataGroup), ForwardKind::kCoordinated);
  for (const std::size_t i : indexes) {
    bundle->Add(*answers_[i].spec, std::move(*answers_[i].unsent));
  }
  call_ = bundle;
  bundle->Launch(WhileRunning([this, indexes](std::vector<Answer> answers) {
    for (std::size_t i = 0; i < indexes.size(); ++i) {
      reply_bytes_ += answers[i].ReplyBytes();
      answers_[indexes[i]] = std::move(answers[i]);
    }
    TakeNext();
  }));
  return true;
}

void RoutingStage::Retry() {
  if (calls_.is_stopping()) return OnReply(NotApplied("this node is stopping"));
  if (end_of_waiting_) return OnReply(*end_of_waiting_);
  DataCommand decoded;
  SESHAT_CHECK(DecodeDataCommand(command().encoded, decoded).has_value());
  const std::shared_ptr<const RoutingTable> table = calls_.table();
  const auto route = table->Find(ScopeOf(decoded, env().commands));
  if (!route) return OnReply(route.error());
  if (command().reads_own_slots || IsScan(spec()) || (*route == nullptr && IsScattered(spec()))) {
    return Gather(decoded);
  }
  turn_.has_tried_to_wait |= *route == nullptr;
  if (!turn_.needs_coordinator && !turn_.has_waited &&
      !table->NeedsCoordinator(*route, command().retry)) {
    return Send((*route)->id, command());
  }
  UnsentCommand coordinated = command();
  coordinated.kind = ForwardKind::kCoordinated;
  AppendOrigin(coordinated.encoded, {.has_waited = turn_.has_waited});
  Send(kFirstDataGroup, coordinated);
}

void RoutingStage::Gather(const DataCommand& decoded) {
  if (memory_ == nullptr) memory_ = std::make_shared<GatherMemory>(setup().client);
  if (memory_->refused_bytes() > 0 && calls_.Now() >= turn_.until) {
    return OnReply(NoRoomForReply(env(), memory_->refused_bytes()));
  }
  if (!memory_->BeginAttempt()) {
    return lane().PushAt(calls_.Now() + kPauseWithoutMemory, WhileRunning([this] { Retry(); }));
  }
  SlotSet slots = command().reads_own_slots
                      ? calls_.routing().leaders.Masters()->SlotsOf(env().options.node)
                      : SlotSet::All();
  Scatter(ShardCalls(setup(), memory_), spec(), decoded, std::move(slots))
      .Then(WhileRunning([this](Reply reply) {
        if (memory_->refused_bytes() > 0) return lane().Push(WhileRunning([this] { Retry(); }));
        memory_->Keep(ReplyMemoryBytes(reply));
        OnReply(std::move(reply));
      }));
}

void RoutingStage::Send(GroupId group, const UnsentCommand& command) {
  group_ = group;  // a blocking command may go on to wait there
  call_ = calls_.Send(group, spec(), command, setup().client,
                      WhileRunning([this](Answer answer) { OnAnswer(std::move(answer)); }));
}

void RoutingStage::OnAnswer(Answer answer) {
  if (answer.unsent != nullptr) command().may_be_applied |= answer.unsent->may_be_applied;
  if (const std::optional<TurnedAway> why = answer.reply.turned_away) return OnTurnedAway(*why);
  if (Has(spec().flags, CommandFlag::kBlocking)) {
    if (const auto nothing = NothingYet::Decode(answer.Decoded())) return OnNothingYet(*nothing);
  }
  if (!answer.needs_log) return Conclude(std::move(answer));
  command().kind = ForwardKind::kWrites;
  Retry();
}

void RoutingStage::OnReply(Reply reply) {
  if (const std::optional<TurnedAway> why = reply.turned_away) return OnTurnedAway(*why);
  if (!turn_.has_waited) clients().NoteIfSlow(*client(), command().encoded, age());
  Conclude({.reply = std::move(reply)});
}

void RoutingStage::OnTurnedAway(TurnedAway why) {
  if (why == TurnedAway::kOverBound) {
    answers_[next_].Replace(ReplyOf(why));
    return Finish();
  }
  // The client's ReplyRoom has grown.
  if (why == TurnedAway::kNoRoom && calls_.Now() < turn_.until) return Retry();
  env().Count("commands_turned_away_total",
              "Attempts that found a slot locked or in another shard, and were repeated.");
  if (calls_.Now() >= turn_.until) return Conclude({.reply = ReplyOf(why)});
  // A script may have asked for a key that its arguments do not name.
  const bool is_locked = why == TurnedAway::kLocked || why == TurnedAway::kLockedAlone;
  turn_.needs_coordinator = (why == TurnedAway::kElsewhere && command().runs_scripts) ||
                            (is_locked && !IsScattered(spec()));
  if (turn_.needs_coordinator) return Retry();
  const Duration pause = kFirstPause * (1 << std::min(turn_.attempts++, kDoublingsMax));
  lane().PushAt(calls_.Now() + pause, WhileRunning([this] { Retry(); }));
}

void RoutingStage::Conclude(Answer answer) {
  LeaveLines();
  if (memory_ != nullptr) memory_->EndRead();
  // A client's own number stays valid when it is turned away. A copy may still be on its way.
  if (command().may_be_applied && answer.reply.IsNotApplied()) {
    answer = {.reply = OutcomeUnknown("a leader was lost, and the command could not be repeated")};
  }
  reply_bytes_ += answer.ReplyBytes();
  answers_[next_] = {.spec = &spec(),
                     .settled = true,
                     .reply = std::move(answer.reply),
                     .encoded = std::move(answer.encoded)};
  TakeNext();
}

void RoutingStage::OnNothingYet(const NothingYet& nothing) {
  command().encoded = nothing.command;
  command().kind = ForwardKind::kWrites;
  // In one shard it can wait in the state, and keep its place in the queue.
  if (!turn_.has_waited && !std::exchange(turn_.has_tried_to_wait, true)) {
    turn_.needs_coordinator = false;
    return Retry();
  }
  if (!std::exchange(turn_.has_waited, true)) {
    if (!waits_until_) waits_until_ = EndOfWaiting(started_at(), nothing.timeout_ms);
    if (*waits_until_ != kNever) {
      lane().PushAt(*waits_until_, WhileRunning([this] { StopWaiting(Reply::NullArray()); }));
    }
    setup().owner->OnStageWaits();
  }
  if (end_of_waiting_) return OnReply(*end_of_waiting_);
  is_waiting_ = true;
  turn_.is_in_burst = false;
  took_over_at_.reset();
  ++waits_;
  if (lines_.empty()) {
    for (auto& [row_key, name] : nothing.Lines()) {
      const auto line = lane().wait_lines().try_emplace(std::move(name)).first;
      lines_.emplace(row_key, PlaceInLine{line, line->second.insert(line->second.end(), this)});
    }
  }
  for (auto& [row_key, in_line] : lines_) {
    const auto seen = nothing.revisions.find(row_key);
    in_line.revision = seen == nothing.revisions.end() ? Revision() : seen->second;
    in_line.is_watched = false;
  }
  AwaitChanges();
}

void RoutingStage::LeaveLines() {
  std::vector<std::shared_ptr<RoutingStage>> heirs;
  const std::list<Stage*>* longest = nullptr;
  for (const auto& [row_key, in_line] : std::exchange(lines_, {})) {
    std::list<Stage*>& line = in_line.line->second;
    const bool was_first = in_line.place == line.begin();
    line.erase(in_line.place);
    if (line.empty()) {
      lane().wait_lines().erase(in_line.line);
      continue;
    }
    auto* const first = static_cast<RoutingStage*>(line.front());
    if (was_first) heirs.push_back(first->Share(first));
    if (longest == nullptr || line.size() > longest->size()) longest = &line;
  }
  std::vector<std::shared_ptr<RoutingStage>> woken;
  if (turn_.is_in_burst && longest != nullptr) {
    for (Stage* const stage : *longest | std::views::take(kBurstAttemptsMax)) {
      auto* const next = static_cast<RoutingStage*>(stage);
      if (std::exchange(next->is_waiting_, false)) woken.push_back(next->Share(next));
      if (woken.size() == 2) break;
    }
  }
  for (const auto& heir : heirs) {
    if (!heir->is_waiting_) continue;
    heir->took_over_at_ = calls_.Now();
    heir->AwaitChanges();
  }
  for (const auto& next : woken) {
    if (!next->finished()) next->TryAgain(/*is_in_burst=*/true);
  }
}

void RoutingStage::TryAgain(bool is_in_burst) {
  is_waiting_ = false;
  turn_ = {.until = calls_.Now() + env().options.request_timeout,
           .has_waited = true,
           .is_in_burst = is_in_burst};
  Retry();
}

void RoutingStage::AwaitChanges() {
  std::map<GroupId, std::vector<std::string>> calls;
  for (auto& [row_key, in_line] : lines_) {
    if (in_line.line->second.front() != this || std::exchange(in_line.is_watched, true)) continue;
    std::vector<std::string>& arguments = calls[calls_.table()->ShardOf(SlotOfRow(row_key))];
    if (arguments.empty()) arguments.emplace_back(kAwaitChange);
    arguments.insert(arguments.end(), {row_key, std::to_string(in_line.revision.value())});
  }
  for (auto& [group, arguments] : calls) AwaitChange(group, std::move(arguments));
}

void RoutingStage::AwaitChange(GroupId group, std::vector<std::string> arguments) {
  const auto again = [this, group, arguments, wait = waits_] {
    if (is_waiting_ && wait == waits_) AwaitChange(group, arguments);
  };
  const auto on_reply = [this, again, wait = waits_](const Reply& reply) {
    if (!is_waiting_ || wait != waits_) return;
    const std::optional<TurnedAway> why = reply.turned_away;
    if (reply.IsError() && why != TurnedAway::kElsewhere && !calls_.is_stopping()) {
      const Duration pause = why ? Duration::zero() : kPauseWithoutShard;
      return lane().PushAt(calls_.Now() + pause, WhileRunning(again));
    }
    TryAgain(took_over_at_ && calls_.Now() - *took_over_at_ < kBurstGapMax);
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
  LeaveLines();
  if (const std::shared_ptr<Stage> call = call_.lock()) call->Abandon();
  Finish();
}

Future<Reply> RouteCommand(const ShardCalls& calls, std::shared_ptr<const ClientRecord> client,
                           int database, Arguments arguments) {
  const CommandSpec& spec = **calls.env().commands.Resolve(arguments);
  std::vector<Stage::Answer> commands(1);
  commands[0].spec = &spec;
  commands[0].unsent = std::make_unique<UnsentCommand>();
  UnsentCommand& unsent = *commands[0].unsent;
  unsent.encoded = EncodeClientCommand(database, arguments);
  unsent.runs_scripts = Has(spec.flags, CommandFlag::kRunsScripts);
  if (!spec.IsWrite() && !unsent.runs_scripts) unsent.kind = ForwardKind::kReads;
  StageSetup setup = calls.setup();
  setup.client = std::move(client);
  setup.started_at = calls.Now();
  const auto stage =
      std::make_shared<RoutingStage>(std::move(setup), std::move(commands), std::nullopt);
  const Future<std::vector<Stage::Answer>> answered;
  stage->Launch(PromiseOf(answered));
  const std::vector<Stage::Answer> answers = co_await answered;
  co_return answers[0].Decoded();
}

}  // namespace seshat
