#include "seshat/routing/write_stage.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <functional>
#include <optional>
#include <ranges>
#include <utility>

#include "seshat/apply/data_command.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/base/check.h"
#include "seshat/clients/client_audit.h"
#include "seshat/ports/time_slice.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/broadcast.h"
#include "seshat/routing/proposal_gate.h"
#include "seshat/routing/request_traces.h"
#include "seshat/routing/shard_calls.h"
#include "seshat/routing/space_check.h"

namespace seshat {
namespace {

constexpr Duration kPauseBeforeCancel = std::chrono::milliseconds(50);
constexpr std::array<std::string_view, 3> kNoOp = {"seshat.endwaiting", "0", "GONE"};

// A reply is copied between the shard and the client's output.
constexpr std::size_t kReplyCopies = 2;
// Every replica would keep the reply of a larger read, which costs more than a round of its own.
constexpr std::size_t kLoggedReadBytesMax = 64 << 10;
constexpr std::size_t kUnconfirmedBytesMax = 64 << 10;
constexpr Duration kConfirmationDelay = std::chrono::milliseconds(250);

// Each command confirms the replies below the lane's oldest open number. That is not enough when no
// further command goes to the shard, or while one stage is stuck and others go on.
Future<Reply> ConfirmReplies(ShardCalls calls, GroupId shard) {
  IoLane::Unconfirmed& unconfirmed = calls.lane().unconfirmed(shard);
  unconfirmed.is_due = true;
  while (unconfirmed.bytes > kUnconfirmedBytesMax) {
    co_await calls.SleepUntil(calls.Now() + kConfirmationDelay);
    if (calls.is_stopping()) break;
    unconfirmed.bytes = 0;
    const NumberWindow& numbers = calls.lane().command_numbers();
    std::vector<std::string> words{
        std::string(kConfirmReplies),
        std::to_string(static_cast<std::int64_t>(calls.lane().session())),
        std::to_string(numbers.end())};
    for (const std::uint64_t bound : numbers.OpenRanges()) words.push_back(std::to_string(bound));
    const std::vector<std::string_view> arguments(words.begin(), words.end());
    co_await calls.Call(shard, ForwardKind::kUpkeep, arguments);
  }
  unconfirmed.is_due = false;
  co_return Reply::Ok();
}

// Whether somebody else may still take the command.
bool MayTryElsewhere(const Error& error) {
  return error.code() == ErrorCode::kUnavailable || error.code() == ErrorCode::kCancelled ||
         error.code() == ErrorCode::kDeadlineExceeded;
}

bool IsFullQueue(const Error& error) {
  return error.code() == ErrorCode::kResourceExhausted;
}

}  // namespace

void WriteStage::Add(const CommandSpec& spec, UnsentCommand unsent) {
  const CommandNumber& retry = unsent.retry;
  const bool runs_scripts = unsent.runs_scripts;
  std::string command = std::move(unsent.encoded);
  if (unsent.role.publishes) command = messages_.Add(setup(), answers_.size(), std::move(command));
  // A client has one command on its way: with the next one it says that it has the reply.
  CommandOrigin origin = retry.session == 0 ? lane().NextOrigin()
                                            : CommandOrigin{.session = retry.session,
                                                            .number = retry.number,
                                                            .answered_below = retry.number};
  const bool cancels_wait = retry.session == lane().session();
  if (cancels_wait) {
    origin.answered_below = 0;  // lower numbers of the lane may be in flight
    may_be_applied_ = true;
  }
  origin.runs_scripts = runs_scripts;
  origin.is_monitored = runs_scripts && clients().monitors.any();
  origin.lists_reads = unsent.role.is_tracked;
  if (unsent.role.is_tracked && !tracking_mark_) tracking_mark_ = clients().tracking.Mark();
  runs_scripts_ = runs_scripts_ || runs_scripts;
  origin.is_out_of_memory = runs_scripts && env().settings.IsOutOfMemory();
  const std::shared_ptr<const User> user =
      runs_scripts && client() != nullptr ? client()->GetUser() : nullptr;
  if (user != nullptr && !user->MayDoEverything()) origin.user = user->identity;
  if (Has(spec.flags, CommandFlag::kBlocking) && !unsent.role.never_blocks && retry.session == 0)
    origin.node = env().options.node.value();
  origin.follows = static_cast<std::uint32_t>(
      std::min<std::size_t>(open_.size(), keeps_all_replies_ ? UINT32_MAX : 1));
  if (keeps_all_replies_ && origin.node != 0)
    origin.reply_bytes_max = env().options.reply_bytes_max;
  // A part of another command, whose caller has charged the client for the reply.
  if (keeps_all_replies_ && client() == nullptr && IsCommandOfClient(spec))
    origin.reply_room = env().options.reply_bytes_max;
  may_be_applied_ = may_be_applied_ || unsent.may_be_applied;
  origin.is_bounded = unsent.role.is_bounded;
  ++unanswered_;
  const std::size_t origin_at = command.size();
  AppendOrigin(command, origin);
  open_bytes_ += command.size();
  open_.push_back({AddOpen(spec),
                   {origin.session, origin.number},
                   std::move(command),
                   origin_at,
                   runs_scripts,
                   cancels_wait || origin.node != 0,
                   unsent.role});
}

bool WriteStage::MayShareCoordinator(const CommandSpec& spec, const PipelineRole& role) {
  if (role.never_blocks || role.publishes) return true;
  const bool has_keys = spec.keys.first != 0 || spec.keys.count_at != 0 || spec.node.runs_queue;
  return has_keys && !Has(spec.flags, CommandFlag::kBlocking | CommandFlag::kAlone);
}

bool WriteStage::SendToCoordinator() {
  const auto may_go = [&](const Open& open) {
    return MayShareCoordinator(*answers_[open.index].spec, open.role);
  };
  if (!std::ranges::all_of(open_, may_go)) return false;
  kind_ = ForwardKind::kCoordinated;
  group_ = kFirstDataGroup;
  set_route(*table().FindGroup(group_));
  return true;
}

void WriteStage::Start() {
  if (client() != nullptr && client()->pauses_until > started_at()) {
    const MonotonicTime until = std::exchange(client()->pauses_until, {});
    return lane().PushAt(until, [self = Share(this)] { self->Start(); });
  }
  awaits_delivery_ = is_coordinated() && routing().events->wants_keys();
  if (awaits_delivery_) AppendOrigin(open_.back().command, {.awaits_delivery = true});
  if (setup().noloop_client != 0)
    clients().tracking.NoteWrites(setup().noloop_client, first(), last());
  if (client() != nullptr) ++routing().writes_in_flight;
  const bool follows_messages = runs_scripts_ && client() != nullptr &&
                                std::exchange(client()->may_have_unsent_messages, false);
  if (messages_.empty() && !follows_messages) return BeginRequest(Share<LeaderClient>(this));
  // EXEC does not wait for its broadcast, which the messages in the log must not overtake.
  AfterBroadcastMessages(lane(), [this, self = Share<LeaderClient>(this)] { BeginRequest(self); });
}

bool WriteStage::ReserveRoom() {
  if (room_ != 0) return true;
  std::size_t bytes = kDefaultReplyRoom;
  if (client() != nullptr && client()->reply_room.bytes() > bytes) {
    const ReplyRoom& wanted = client()->reply_room;
    const std::size_t charge = kReplyCopies * wanted.bytes();
    if (wanted.is_needed() && !client()->memory.Admit(charge)) return false;
    if (wanted.is_needed() || client()->memory.account().HasSpare(charge)) {
      bytes = std::max(bytes, std::min(wanted.bytes(), env().options.reply_bytes_max));
    }
  }
  room_ = bytes;
  if (room_ == kDefaultReplyRoom) return true;
  room_charge_.Set(kReplyCopies * room_);
  for (Open& open : open_) {
    AppendOrigin(open.command, {.runs_scripts = open.runs_scripts, .reply_room = room_});
  }
  return true;
}

bool WriteStage::ServeHere() {
  if (abandoned()) {
    // Its client may have written the same key again by another way: late, this would undo that.
    End(OutcomeUnknown("the client has gone"));
    return true;
  }
  if (!ReserveRoom()) {
    if (may_be_applied_ || env().Now() < QueueDeadline(env().options, deadline())) {
      RetrySoon();
    } else {
      GiveUp(Error(ErrorCode::kResourceExhausted, "no memory for the reply (mem_clients_limit)"));
    }
    return true;
  }
  if (JoinBundle()) return true;
  if (!LeadsHere()) return false;
  if (const auto refusal = kind_ == ForwardKind::kWrites ? SpaceRefusal(env()) : std::nullopt) {
    RefuseGrowth(env().options.node, *refusal);
    if (open_.empty()) {
      Conclude();
      return true;
    }
  }
  is_in_flight_ = true;
  std::vector<std::string> commands;
  commands.reserve(open_.size());
  for (const Open& open : open_) commands.push_back(open.command);
  UniqueFunction<void(std::vector<CommandOutcome>)> on_outcomes =
      std::bind_front(&WriteStage::OnOutcomes, Share(this));
  routing().Propose(kind_, route().replica, std::move(commands), trace(), deadline(),
                    lane().Bind(AwaitReplica(std::move(on_outcomes))), MaySkipLog());
  return true;
}

bool WriteStage::JoinBundle() {
  // The shards would not know the numbers by which a client's own writes are told apart.
  const bool is_plain = first().session == lane().session() && setup().noloop_client == 0;
  const int left = std::exchange(bundles_left_, 0);
  if (left == 0 || !is_plain || !keeps_all_replies_ || table().shards().size() == 1) return false;
  if (!is_coordinated() &&
      !(may_join_traffic_ && routing().bundler->HasTraffic() && !routing().events->wants_keys())) {
    return false;
  }
  // Parking so much would take long enough for the shard to count as silent.
  constexpr std::size_t kUnitBytesMax = 4 << 20;
  std::size_t bytes = 0;
  for (const Open& open : open_) bytes += open.command.size();
  if (bytes > kUnitBytesMax) return false;
  auto unit = std::make_shared<Unit>();
  std::optional<Slot> last_slot;
  bool spans_slots = false;
  const ShardOfSlot shard_of = [&](Slot slot) {
    spans_slots = spans_slots || std::exchange(last_slot, slot).value_or(slot) != slot;
    return table().ShardOf(slot);
  };
  const auto add = [&](const Open& open) {
    const std::string_view command = std::string_view(open.command).substr(0, open.origin_at);
    return unit->Add(command, shard_of, table().state().limits);
  };
  if (!std::ranges::all_of(open_, add)) unit = nullptr;
  // Keys in several slots share a shard only by chance. Those in one slot keep their single round.
  if (!is_coordinated() && (unit == nullptr || !spans_slots)) return false;
  if (unit == nullptr && (has_messages() || !routing().guarded->IsOpen())) return false;
  is_in_flight_ = true;
  UniqueFunction<void(UnitOutcome)> done =
      lane().Bind([self = Share(this), unit, left](UnitOutcome outcome) {
        if (outcome.is_contended) self->bundles_left_ = left - 1;
        self->OnBundled(unit.get(), std::move(outcome));
      });
  if (unit != nullptr) {
    routing().bundler->Submit(std::move(unit), room_, awaits_delivery_, std::move(done));
  } else {
    routing().guarded->Submit({std::from_range, open_ | std::views::transform(&Open::command)},
                              room_, awaits_delivery_, std::move(done));
  }
  return true;
}

void WriteStage::OnBundled(const Unit* unit, UnitOutcome outcome) {
  if (has_ended()) return;
  is_in_flight_ = false;
  if (outcome.is_refused) return Attempt();
  is_bundled_ = true;
  if (outcome.error) return End(*outcome.error);
  if (unit == nullptr) return OnOutcomes(std::move(outcome.computed));
  std::optional<std::vector<Reply>> replies = unit->Merge(outcome.replies);
  if (!replies) return End(OutcomeUnknown("the replies of a shard do not decode"));
  for (std::size_t i = 0; i < open_.size(); ++i) Answer(open_[i], std::move((*replies)[i]));
  open_.clear();
  FinishCoordinated();
}

Reply WriteStage::RefusedBy(NodeId leader, Reply error) const {
  if (!may_be_applied_) return error;
  return OutcomeUnknown(
      fmt::format("the leader was lost, and node {} refuses writes", leader.value()));
}

bool WriteStage::RefuseGrowth(NodeId leader, const Reply& error) {
  const Reply refusal = RefusedBy(leader, error);
  // The shard knows whether an earlier copy was applied. A client's own number must stay usable.
  const bool asks_for_reply =
      may_be_applied_ && keeps_all_replies_ && first().session == lane().session();
  bool has_refused = false;
  for (; !asks_for_reply && !open_.empty() && NeedsSpace(open_.back().command, env().commands);
       open_.pop_back()) {
    Fail(open_.back(), refusal);
    has_refused = true;
  }
  // A gap in the numbers would let a later command overtake one that a lock turns away.
  for (Open& open : open_) {
    if (!NeedsSpace(open.command, env().commands)) continue;
    DataCommand refused;
    SESHAT_CHECK(DecodeDataCommand(open.command, refused).has_value());
    const CommandOrigin origin{.session = open.number.session,
                               .number = open.number.number,
                               .answered_below = refused.origin.answered_below,
                               .follows = refused.origin.follows};
    open.command = asks_for_reply ? EncodeClientCommand(
                                        0, std::array{kRefuseCommand, std::string_view(error.text)})
                                  : EncodeClientCommand(0, kNoOp);
    open.asks_for_reply = asks_for_reply;
    AppendOrigin(open.command, origin);
    open.runs_scripts = false;
    refusals_.emplace(open.index, asks_for_reply ? error : refusal);
    has_refused = true;
  }
  return has_refused;
}

bool WriteStage::MaySkipLog() const {
  return open_.front().runs_scripts && !may_be_applied_ && first().session == lane().session();
}

void WriteStage::OnOutcomes(std::vector<CommandOutcome> outcomes) {
  if (has_ended()) return;
  is_in_flight_ = false;
  std::size_t last_in_log = 0;  // commands up to here have, or may have, taken their place in it
  for (std::size_t i = 0; i < outcomes.size(); ++i) {
    if (outcomes[i].kind != CommandOutcome::Kind::kNotApplied) last_in_log = i + 1;
  }
  std::vector<Open> still_open;
  std::optional<CommandOutcome> refusal;  // the first of those that may be tried again
  for (std::size_t i = 0; i < outcomes.size(); ++i) {
    CommandOutcome& outcome = outcomes[i];
    if (outcome.kind == CommandOutcome::Kind::kApplied) {
      if (outcome.has_used_share) OnShareUsed();
      clients().ReportScriptCalls(outcome.script_calls, client(), script_effects_);
      Answer(open_[i], std::move(outcome.reply));
      continue;
    }
    const bool is_unknown = outcome.kind == CommandOutcome::Kind::kOutcomeUnknown;
    may_be_applied_ = may_be_applied_ || is_unknown;
    // Sent again behind a later command of its connection, it would take effect out of order.
    if (is_unknown ||
        (i >= last_in_log && (MayTryElsewhere(outcome.error) || IsFullQueue(outcome.error)))) {
      still_open.push_back(std::move(open_[i]));
      if (!refusal.has_value()) refusal = std::move(outcome);
    } else {
      Fail(open_[i], Refusal(outcome.error));
    }
  }
  open_ = std::move(still_open);
  if (open_.empty()) return is_coordinated() ? FinishCoordinated() : Conclude();
  if (IsFullQueue(refusal->error)) return WaitForRoom(refusal->error);
  FollowHint(env().options.node, refusal->leader);
}

void WriteStage::OnShareUsed() {
  if (client() == nullptr || table().shards().size() == 1) return;
  client()->pauses_until = env().Now() + PauseAfter(age());
}

ForwardRequest WriteStage::BeginForward() {
  is_in_flight_ = true;
  forwarded_at_ = env().Now();
  ForwardRequest request{.group = group(),
                         .version = setup().version,
                         .time_left = deadline() - forwarded_at_,
                         .kind = kind_,
                         .may_skip_log = MaySkipLog()};
  if (trace().IsSet()) request.trace = PartOf(trace(), RequestPart::kForward, ++forwards_);
  request.commands.reserve(open_.size());
  for (const Open& open : open_) request.commands.push_back(open.command);
  return request;
}

void WriteStage::EndForward() {
  is_in_flight_ = false;
  clients().metrics.RecordForward(env().Now() - forwarded_at_);
  // Also where it comes too late for the client: the leader's spans are below this one.
  TracePart(env(), trace(), RequestPart::kForward, "forward", forwarded_at_, forwards_);
}

void WriteStage::OnForwarded(NodeId leader, ForwardReply reply) {
  if (reply.status == ForwardReply::Status::kRefused) {
    const Reply error = Reply::Error(std::move(reply.message));
    const bool is_full = error.outcome == ReplyOutcome::kWritesRefused;
    if (!is_full || !RefuseGrowth(leader, error) || open_.empty())
      return End(RefusedBy(leader, error));
    return FollowHint(kNoNode, leader);
  }
  if (reply.replies.size() != open_.size()) {
    return End(OutcomeUnknown(fmt::format("node {} answered {} of {} commands", leader.value(),
                                          reply.replies.size(), open_.size())));
  }
  clients().ReportScriptCalls(reply.script_calls, client(), script_effects_);
  if (reply.has_used_share) OnShareUsed();
  last_change_ = reply.last_change;
  // What the leader did not take is the end of the batch: it goes next.
  const Error why(ErrorCode::kResourceExhausted, std::move(reply.message));
  std::vector<Open> still_open;
  for (std::size_t i = 0; i < open_.size(); ++i) {
    if (reply.replies[i].empty()) {
      still_open.push_back(std::move(open_[i]));
      continue;
    }
    SettleEncoded(open_[i].index, std::move(reply.replies[i]));
    OnAnswered(open_[i]);
  }
  open_ = std::move(still_open);
  if (open_.empty())
    return is_coordinated() ? FinishCoordinated() : FinishForwarded(reply.last_change);
  WaitForRoom(why);
}

// Before the reply, this node has to know what ACL SETUSER has changed. And as with Redis, its
// clients hear of changed keys first.
void WriteStage::FinishForwarded(LogIndex last_change) {
  const bool changes_users =
      answers_.back().spec != nullptr && answers_.back().spec->node.changes_users;
  if (!changes_users && !routing().events->wants_keys()) return Conclude();
  if (!changes_users) deadline_ = std::min(deadline_, env().Now() + kWaitForChangesMax);
  routing().events->AwaitChanges(group(), last_change, FinishLater());
}

void WriteStage::FinishCoordinated() {
  if (!awaits_delivery_) return Conclude();
  deadline_ = std::min(deadline_, env().Now() + kWaitForChangesMax);
  const ShardCalls calls(setup());
  std::vector<Future<CallStatus>> replicas;
  for (const ShardRoute& shard : table().shards()) {
    if (HasCurrentReplica(shard, env().options.node)) replicas.push_back(calls.CatchUp(shard.id));
  }
  AwaitAll(std::move(replicas)).Then([finish = FinishLater()](const CallStatus&) mutable {
    finish();
  });
}

UniqueFunction<void()> WriteStage::FinishLater() {
  const auto finish = [weak = weak_from_this(), this] {
    if (const auto alive = weak.lock(); alive && !has_ended()) Conclude();
  };
  return [weak = lane().weak_from_this(), finish] {
    if (const auto alive = weak.lock()) alive->Push(finish);
  };
}

void WriteStage::Conclude() {
  const std::shared_ptr<WriteStage> self = Share(this);  // the lane may have the last one
  EndRequest();
  if (client() != nullptr && !had_shortage_) client()->reply_room.OnFit(reply_bytes_);
  if (keeps_all_replies_) {
    IoLane::Unconfirmed& unconfirmed = lane().unconfirmed(group());
    unconfirmed.bytes += reply_bytes_;
    if (unconfirmed.bytes > kUnconfirmedBytesMax && !unconfirmed.is_due) {
      ConfirmReplies(ShardCalls(setup().routing, setup().lane), group());
    }
  }
  if (client() == nullptr) return PublishAndFinish();
  --routing().writes_in_flight;
  if (tracking_mark_) TrackReadsOfScripts();
  // The kept reply of a repeated script does not list its calls.
  const bool may_have_published = script_effects_.publishes || (runs_scripts_ && may_be_applied_);
  if (!may_have_published || !keeps_all_replies_ || abandoned()) return PublishAndFinish();
  if (const auto& info = route().replica.info) {
    last_change_ = std::max(last_change_, info->events.last_change());
  }
  AwaitLoggedMessages(ShardCalls(setup()), group(), last_change_).Then([self](const CallStatus&) {
    self->PublishAndFinish();
  });
}

void WriteStage::TrackReadsOfScripts() {
  KeyTracking& tracking = clients().tracking;
  const bool is_old_leader = !keeps_all_replies_ && !script_effects_.lists_reads;
  if (script_effects_.omits_reads || may_be_applied_ || is_old_leader) {
    return tracking.InvalidateAllOf(client()->id);
  }
  tracking.RememberSince(*tracking_mark_, client()->id, script_effects_.read_keys,
                         env().settings.tracked_keys_max.load());
}

void WriteStage::PublishAndFinish() {
  if (messages_.empty()) return Finish();
  messages_.Publish(setup(), answers_, abandoned()).Then([self = Share(this)](const Reply&) {
    self->Finish();
  });
}

void WriteStage::OnFinished() {
  if (!is_coordinated() && !is_bundled_) return;
  const auto has_run = [](const Stage::Answer& answer) { return !answer.reply.IsError(); };
  const auto count = static_cast<std::size_t>(std::ranges::count_if(answers_, has_run));
  if (is_bundled_) {
    return env().Count("bundled_commands_total",
                       "Commands of this node's clients that have run in bundles.", count);
  }
  env().Count("cross_shard_transactions_total",
              "Commands of this node's clients that the coordinator has run.", count);
}

void WriteStage::Answer(const Open& open, Reply reply) {
  Settle(open.index, std::move(reply));
  OnAnswered(open);
}

void WriteStage::Fail(const Open& open, Reply error) {
  const bool may_be_waiting = open.may_wait && (may_be_applied_ || !error.IsNotApplied());
  Settle(open.index, std::move(error));
  OnAnswered(open, /*keeps_number=*/may_be_waiting);
  if (may_be_waiting) CancelWait(open.number);
}

void WriteStage::CancelWait(const CommandNumber& number) {
  const ShardCalls calls(setup().routing, setup().lane);
  lane().PushAt(calls.Now() + kPauseBeforeCancel, [calls, shard = group(), number] {
    if (calls.is_stopping() || calls.table()->FindGroup(shard) == nullptr) {
      return calls.lane().Release(number.number);
    }
    const UnsentCommand no_op{
        .encoded = EncodeClientCommand(0, kNoOp), .kind = ForwardKind::kUpkeep, .retry = number};
    calls.Send(shard, *DataCommandTable().Find(kNoOp[0]), no_op, nullptr,
               [calls, shard](const Stage::Answer& answer) {
                 if (const auto waiting = answer.Waiting()) {
                   calls.routing().events->EndWaiting(shard, waiting->number, WaitingEnd::kGone);
                 }
               });
  });
}

void WriteStage::OnShortage(const Open& open, std::size_t bytes) {
  const std::size_t bytes_max = env().options.reply_bytes_max;
  if (open.role.only_reads && !answers_[open.index].spec->node.runs_queue &&
      bytes > kLoggedReadBytesMax) {
    answers_[open.index].Replace(ReplyOf(TurnedAway::kOverBound));
  } else if (bytes > bytes_max) {
    answers_[open.index].Replace(ReplyTooLarge(bytes, bytes_max));
    has_refused_reply_ = true;
  } else if (client() != nullptr) {
    client()->reply_room.OnShortage(room_, bytes, open.index, answers_.size());
    had_shortage_ = true;
  }
}

void WriteStage::OnAnswered(const Open& open, bool keeps_number) {
  const bool is_of_lane = open.number.session == lane().session();
  Stage::Answer& answer = answers_[open.index];
  const bool was_turned_away = answer.reply.turned_away.has_value();
  reply_bytes_ += answer.ReplyBytes();
  if (answer.reply.turned_away == TurnedAway::kNoRoom && RoomNeededBy(answer.reply) == 0 &&
      client() != nullptr) {
    client()->reply_room.OnShareUsed(open.index);
    had_shortage_ = true;
  }
  // The commands behind a refused one are sent again like those that have found no room.
  if (has_refused_reply_ && was_turned_away) answer.Replace(ReplyOf(TurnedAway::kNoRoom));
  if (const std::size_t needed = RoomNeededBy(answer.reply); needed > 0) OnShortage(open, needed);
  // The stored reply that a repeated command gets does not list the calls of its scripts.
  if (open.runs_scripts && client() != nullptr && (may_be_applied_ || answer.reply.IsUnknown())) {
    AuditLostScriptCalls(env(), *client(), *answer.spec);
  }
  // These refusals are not kept under a client's own number, so an earlier copy may still run.
  // Only another attempt can tell.
  if ((is_coordinated() || has_refused_reply_) && !is_of_lane && may_be_applied_ &&
      !answer.reply.turned_away && answer.reply.IsNotApplied()) {
    const bool may_pass =
        answer.reply.outcome == ReplyOutcome::kNotApplied && answer.reply.error_code() != "ERR";
    answer.Replace(
        may_pass ? ReplyOf(TurnedAway::kBehind)
                 : OutcomeUnknown("a leader was lost, and the command could not be repeated"));
  }
  // Running the read again could show it a later write of its pipeline.
  if (open.role.only_reads && answer.reply.IsUnknown()) {
    answer.Replace(Reply::Error("TRYAGAIN " + ReasonOf(answer.reply)));
  }
  const auto refusal = refusals_.find(open.index);
  if (refusal != refusals_.end() && (!open.asks_for_reply || was_turned_away)) {
    answer.Replace(std::move(refusal->second));
    turned_away_.push_back(open.number.number);  // the no-op may have been
  } else if (answer.reply.turned_away) {
    answer.unsent = std::make_unique<UnsentCommand>(
        UnsentCommand{.encoded = open.command.substr(0, open.origin_at),
                      .runs_scripts = open.runs_scripts,
                      .retry = is_of_lane ? CommandNumber() : open.number,
                      .may_be_applied = !is_of_lane && may_be_applied_,
                      .role = open.role});
    if (is_of_lane) turned_away_.push_back(open.number.number);
  } else if (was_turned_away) {
    if (is_of_lane) turned_away_.push_back(open.number.number);
  } else {
    if (is_of_lane && !keeps_number) lane().Release(open.number.number);
    // A command that waits is noted when it ends.
    const bool waits = open.may_wait && answer.Waiting();
    if (client() != nullptr && !waits) clients().NoteIfSlow(*client(), open.command, age());
  }
  // The shard needs these replies as long as a command behind them may come again.
  if (--unanswered_ > 0) return;
  for (const std::uint64_t number : turned_away_) lane().Release(number);
}

void WriteStage::End(const Reply& reply) {
  for (const Open& open : open_) Fail(open, reply);
  Conclude();
}

Reply WriteStage::Refusal(const Error& why) const {
  return may_be_applied_ ? OutcomeUnknown(why.message()) : NotAppliedBecause(why);
}

void WriteStage::WaitForRoom(const Error& why) {
  const Reply busy = Reply::Error(why.message());
  if (busy.outcome != ReplyOutcome::kScriptBusy || client() == nullptr || may_be_applied_)
    return LeaderClient::WaitForRoom(why);
  for (const Open& open : open_) {
    Answer(open, answers_[open.index].spec->node.runs_queue ? ExecAborted(busy) : busy);
  }
  Conclude();
}

void WriteStage::OnShardRemoved() {
  // Only the removed shard knew whether an earlier attempt was applied.
  may_be_applied_ ? LeaderClient::OnShardRemoved() : End(ReplyOf(TurnedAway::kElsewhere));
}

void WriteStage::OnUnclaimed() {
  const Stage::Answer& last = answers_.back();
  if (last.spec == nullptr || !Has(last.spec->flags, CommandFlag::kBlocking)) return;
  if (const auto waiting = last.Waiting()) {
    routing().events->EndWaiting(group(), waiting->number, WaitingEnd::kGone);
  }
}

void WriteStage::OnDeadline() {
  // A client waits for the reply of a write that may be applied as long as the shard has a leader.
  // The time doubles, so that a slow shard eventually answers within one call.
  if (client() != nullptr && !abandoned() && !open_.empty() && (is_in_flight_ || may_be_applied_)) {
    deadline_ = env().Now() + age();
    return;
  }
  const std::string limit = InSeconds(env().options.request_timeout);
  if (is_in_flight_) return End(OutcomeUnknown(fmt::format("no result within {}", limit)));
  End(Refusal(Error(ErrorCode::kUnavailable, fmt::format("not possible within {}", limit))));
}

}  // namespace seshat
