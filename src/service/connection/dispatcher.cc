#include "connection/dispatcher.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <iterator>
#include <string>
#include <utility>

#include "connection/admission.h"
#include "connection/redirection.h"
#include "seshat/apply/command_scope.h"
#include "seshat/apply/pipelined_commands.h"
#include "seshat/base/check.h"
#include "seshat/cross_shard/scattered_reads.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/broadcast.h"
#include "seshat/routing/request_traces.h"

namespace seshat {
namespace {

// A read of more arguments than this, with all that MULTI has queued, goes to the read pool: an I/O
// thread is not for long work.
constexpr std::size_t kInlineReadArgumentsMax = 128;
// A larger read or message does not go through the log. It also ends a run of messages.
constexpr std::size_t kTravelingBytesMax = 64 << 10;
// After a read over its bound, a stage takes this many reads for each one that has fit since, and
// fewer after each further one. So a pipeline of large reads is not logged again for each of them.
constexpr std::size_t kReadsPerSmallRead = 8;

// It has no commands, and holds back postponed ones during CLIENT PAUSE, or while the client has
// too much output to read. Threads: as Stage.
class PauseStage final : public Stage {
 public:
  using Stage::Stage;

 private:
  void Start() override {
    constexpr Duration kPollInterval = std::chrono::milliseconds(20);
    lane().PushAt(env().Now() + kPollInterval, [self = Share(this)] { self->Finish(); });
  }
};

bool IsUnsent(const Stage::Answer& answer) {
  return answer.unsent != nullptr;
}

bool IsOverBound(const Stage::Answer& answer) {
  return IsUnsent(answer) && answer.reply.turned_away == TurnedAway::kOverBound;
}

std::expected<const ShardRoute*, Reply> RouteOf(const QueuedTransaction& queued,
                                                const RoutingTable& table,
                                                const CommandTable& commands) {
  if (table.shards().size() == 1) return &table.shards().front();
  DataCommand transaction;
  SESHAT_CHECK(DecodeDataCommand(queued.encoded, transaction).has_value());
  return table.Find(ScopeOf(transaction, commands));
}

// A denied command is left out of its transaction, so the shard would not see it fail.
std::optional<Reply> DenialInAtomic(const MultiState& multi, const QueuedTransaction& transaction) {
  if (transaction.own_commands.empty()) return std::nullopt;
  const auto& queued = multi.commands();
  std::size_t first = 0;
  while (first < queued.size() && queued[first].spec->full_name != "seshat.atomic") ++first;
  for (const auto& [index, own] : transaction.own_commands) {
    const CommandSpec& spec = *queued[index].spec;
    if (index >= first && (spec.run != nullptr || Has(spec.flags, CommandFlag::kRunsScripts))) {
      return ExecAborted(Reply::Error(std::string(own.arguments.view().front())));
    }
  }
  return std::nullopt;
}

}  // namespace

Dispatcher::Dispatcher(Session& session, std::shared_ptr<IoLane> lane, ReplyWriter& replies,
                       StageOwner& owner)
    : session_(session),
      lane_(std::move(lane)),
      replies_(replies),
      owner_(owner),
      random_(static_cast<std::uint64_t>(session.record->connected_at.since_boot.count()) +
              session.record->id) {}

void Dispatcher::BeginTurn() {
  now_ = env_.Now();
  leased_group_.reset();
  const std::shared_ptr<const RoutingTable>& newest = lane_->Table(session_.node->routing->router);
  if (table_ != newest) table_ = newest;
}

void Dispatcher::Prefetch(std::span<const Arguments> requests) {
  const bool has_one_key = requests.size() == 1 && requests.front().size() <= 2;
  if (has_one_key || table_->shards().size() != 1) return;
  const std::shared_ptr<DataGroupInfo>& info = table_->shards().front().replica.info;
  if (info == nullptr) return;
  const int place = info->hints.places().PlaceOf(session_.database);
  RowPrefetch& prefetch = lane_->prefetch();
  for (const Arguments arguments : requests) {
    const CommandSpec* const spec = env_.commands.Find(arguments[0]);
    if (spec == nullptr || !Has(spec->flags, CommandFlag::kReadOnly) || prefetch.IsFull()) break;
    prefetch.Add(*spec, arguments, place);
  }
  prefetch.Announce(*env_.ports.store, table_->shards().front().id);
}

template <typename Kind, typename... Rest>
Kind* Dispatcher::BeginStage(Rest&&... rest) {
  const bool skips_own = session_.tracking && session_.tracking->skips_own;
  StageSetup setup{.routing = session_.node->routing,
                   .lane = lane_,
                   .owner = &owner_,
                   .client = session_.record,
                   .version = session_.version,
                   .started_at = now_,
                   .received_at = received_at_,
                   .trace = BeginTrace(env_),
                   .noloop_client = skips_own ? session_.record->id : 0};
  stage_ = std::make_shared<Kind>(std::move(setup), std::forward<Rest>(rest)...);
  return static_cast<Kind*>(stage_.get());
}

void Dispatcher::Launch() {
  after_last_write_.reset();
  if (stage_ == nullptr) return;
  stage_->Charge(writes_ != nullptr || fan_out_ != nullptr ? MemoryUse::kWrites : MemoryUse::kReads,
                 kRequestCopies * stage_bytes_);
  writes_ = nullptr;
  reads_ = nullptr;
  spanning_reads_ = nullptr;
  fan_out_ = nullptr;
  messages_ = nullptr;
  stage_->Launch();
}

bool Dispatcher::Answer(const CommandSpec* spec, Reply reply) {
  if (stage_ != nullptr) {
    stage_->AddSettled(spec, std::move(reply));
  } else {
    if (is_sealed()) reply = Complete(std::move(reply));
    replies_.Write(spec, reply, now_);
  }
  return true;
}

bool Dispatcher::Refuse(const CommandSpec* spec, Reply why) {
  // The number was for this command: the next one must not get its reply.
  if (!session_.multi.is_open()) session_.retry = {};
  return Answer(spec, std::move(why));
}

bool Dispatcher::Take(const CommandSpec& spec, Arguments arguments,
                      std::span<const Arguments> later) {
  later_ = later;
  requests_left_ = later.size() + 1;
  if (stage_ == nullptr) {
    stage_bytes_ = large_reads_ = 0;
    had_large_fast_read_ = false;
  }
  const bool is_taken = Dispatch(spec, arguments);
  if (is_taken && stage_ != nullptr) stage_bytes_ += BytesOf(arguments);
  return is_taken;
}

bool Dispatcher::Dispatch(const CommandSpec& spec, Arguments arguments) {
  const NodePolicy& policy = spec.node;
  if (session_.multi.is_open() && !policy.runs_in_multi) {
    return Answer(&spec, session_.multi.Queue(spec, arguments, env_.options.request_bytes_max));
  }
  if (stage_ != nullptr && IsPublish(spec)) return TakeMessage(spec, arguments);
  if (stage_ != nullptr && Has(spec.flags, CommandFlag::kAlone) && !NeverBlocks(spec, arguments))
    return false;
  if (policy.serve_async != nullptr || policy.on_each_node != nullptr)
    return TakeAsync(spec, arguments);
  if (spec.serve != nullptr) return Answer(&spec, spec.serve(session_, arguments));
  if (policy.runs_queue) return TakeExec(spec);
  if (policy.answer_locally != nullptr) {
    if (auto reply = policy.answer_locally(session_, arguments))
      return Answer(&spec, *std::move(reply));
  }
  session_.TrackRead(spec, arguments);
  const bool needs_log =
      Has(spec.flags, CommandFlag::kWrite | CommandFlag::kRunsScripts) || policy.encode != nullptr;
  if (needs_log && !MayRunAsRead(spec, arguments)) return TakeWrite(spec, arguments);
  return TakeRead(spec, arguments);
}

bool Dispatcher::MayRunAsRead(const CommandSpec& spec, Arguments arguments) const {
  return spec.data.only_reads != nullptr && writes_ == nullptr && fan_out_ == nullptr &&
         session_.retry.session == 0 && !env_.options.reads_are_stale &&
         table_->state().feature_level >= kFeatureLevelKeptReplies && spec.OnlyReads(arguments) &&
         table_->Find(spec, arguments).value_or(nullptr) != nullptr;
}

// Pre: it has CommandFlag::kAlone.
bool Dispatcher::TakeAsync(const CommandSpec& spec, Arguments arguments) {
  if (spec.node.check != nullptr) {
    if (auto error = spec.node.check(arguments)) return Answer(&spec, *std::move(error));
  }
  if (spec.node.answer_locally != nullptr) {
    if (auto reply = spec.node.answer_locally(session_, arguments))
      return Answer(&spec, *std::move(reply));
  }
  if (table_->shards().empty()) return Answer(&spec, NoStateReply(env_));
  auto* const async = BeginStage<AsyncStage>();
  async->Add(session_, spec, arguments);
  if (IsPublish(spec)) messages_ = async;
  if (spec.node.amend != nullptr) last_ = QueuedCommand{&spec, OwnedArguments(arguments)};
  return true;
}

// Pre: there is a stage.
bool Dispatcher::TakeMessage(const CommandSpec& spec, Arguments arguments) {
  if (messages_ != nullptr && stage_bytes_ + BytesOf(arguments) <= kTravelingBytesMax) {
    messages_->Add(session_, spec, arguments);
    return true;
  }
  if (writes_ == nullptr || !writes_->HasRoomFor(BytesOf(arguments)) || !MayLogMessage(arguments))
    return false;
  writes_->Add(spec, {.encoded = EncodeClientCommand(0, arguments), .role = {.publishes = true}});
  return true;
}

// Behind the last write, reads and messages are cheaper outside the log.
bool Dispatcher::IsBeforeWrite() {
  if (!after_last_write_) {
    const auto may_write = [&](Arguments arguments) {
      using enum CommandFlag;
      const CommandSpec* const spec = env_.commands.Find(arguments[0]);
      return spec != nullptr &&
             (Has(spec->flags, kWrite | kRunsScripts) || spec->node.runs_queue || IsPublish(*spec));
    };
    after_last_write_ = static_cast<std::size_t>(
        std::find_if(later_.rbegin(), later_.rend(), may_write) - later_.rbegin());
  }
  return later_.size() > *after_last_write_;
}

bool Dispatcher::NeverBlocks(const CommandSpec& spec, Arguments arguments) const {
  return spec.data.blocks != nullptr && !AsksToBlock(spec, arguments);
}

bool Dispatcher::MayLogRead(const CommandSpec& spec, Arguments arguments) {
  // An earlier write of the stage would end the tracking of the key.
  if (session_.TracksReads()) return false;
  if (spec.full_name == "object|encoding") return false;  // it depends on this node's settings
  if (BytesOf(arguments) >
      std::min<std::size_t>(kTravelingBytesMax, table_->state().limits.value_bytes_max))
    return false;
  // After a batch, the read would have to wait for the batch's locks.
  return (writes_ != nullptr && writes_->is_coordinated()) || IsBeforeWrite();
}

bool Dispatcher::MayLogMessage(Arguments arguments) {
  // Keyspace events and invalidations come from the log of each key's shard, in no common order.
  const bool has_key_events =
      env_.settings.keyspace_events.load() != 0 || session_.node->routing->events->wants_keys();
  return !(has_key_events && table_->shards().size() > 1) &&
         BytesOf(arguments) <= kTravelingBytesMax &&
         !RefusalToPublish(env_.options.redis_mode, arguments[1]) && IsBeforeWrite();
}

bool Dispatcher::MayLogQueuedMessages() {
  // A message that is sent after the transaction would follow those of its later scripts.
  bool publishes = false;
  for (const auto& [spec, arguments] : session_.multi.commands()) {
    if (publishes && Has(spec->flags, CommandFlag::kRunsScripts)) return true;
    if (!IsPublish(*spec)) continue;
    if (RefusalToPublish(env_.options.redis_mode, arguments.view()[1])) return false;
    publishes = true;
  }
  for (const auto& [spec, arguments] : session_.multi.commands()) {
    if (spec->run != nullptr || Has(spec->flags, CommandFlag::kRunsScripts)) continue;
    if (!IsPublish(*spec) || !MayLogMessage(arguments.view())) return false;
  }
  // The stage would wait for the late node, which EXEC need not do.
  return publishes && session_.retry.session == 0 && !AreBroadcastsLate(*lane_);
}

bool Dispatcher::TakeExec(const CommandSpec& spec) {
  const MultiState& multi = session_.multi;
  const auto end = [&](Reply reply) {
    session_.EndTransaction();
    return Answer(&spec, std::move(reply));
  };
  if (!multi.is_open()) return Answer(&spec, Reply::Error("ERR EXEC without MULTI"));
  if (std::optional<Reply> refusal = RefusalOfQueued(session_)) return end(*std::move(refusal));
  if (multi.is_broken())
    return end(Reply::Error("EXECABORT Transaction discarded because of previous errors."));
  std::size_t argument_count = multi.watched.size();
  for (const QueuedCommand& queued : multi.commands()) {
    argument_count += queued.arguments.view().size();
    session_.TrackRead(*queued.spec, queued.arguments.view());
  }
  const bool is_long = argument_count > kInlineReadArgumentsMax;

  PipelineRole role{.publishes = MayLogQueuedMessages()};
  QueuedTransaction transaction = EncodeQueued(session_, role.publishes);
  role.only_reads = transaction.only_reads;
  role.is_tracked = transaction.runs_scripts && session_.TracksReads();
  if (auto denial = DenialInAtomic(multi, transaction)) return end(*std::move(denial));
  const auto route = RouteOf(transaction, *table_, env_.commands);
  if (!route) return end(NoStateReply(env_));
  if (transaction.only_reads && (writes_ == nullptr || is_long)) {
    const std::array<std::string_view, 2> arguments{spec.full_name, transaction.encoded};
    if (!ReadFrom(*route, spec, arguments, is_long)) return false;
  } else {
    if (env_.stopping) return end(NotApplied("this node is stopping"));
    if (!MakeRoomFor(*route, spec, session_.retry, multi.argument_bytes(), role)) return false;
    AddWrite(*route, spec,
             {.encoded = std::move(transaction.encoded),
              .runs_scripts = transaction.runs_scripts,
              .retry = session_.retry,
              .role = role});
    if (!transaction.own_commands.empty()) {
      last_ = ExecCompletion(spec, now_, std::move(transaction.own_commands));
    }
  }
  if (stage_ != nullptr) stage_bytes_ += multi.argument_bytes();
  session_.EndTransaction();
  return true;
}

bool Dispatcher::TakeWrite(const CommandSpec& spec, Arguments arguments, PipelineRole role) {
  const std::expected<const ShardRoute*, Reply> route = table_->Find(spec, arguments);
  if (!route) return Refuse(&spec, NoStateReply(env_));
  if (env_.stopping) return Refuse(&spec, NotApplied("this node is stopping"));
  role.never_blocks = NeverBlocks(spec, arguments);
  const bool may_wait = Has(spec.flags, CommandFlag::kBlocking) && !role.never_blocks;
  const bool may_retry = Has(spec.flags, CommandFlag::kWrite | CommandFlag::kRunsScripts);
  const CommandNumber retry = may_retry ? session_.retry : CommandNumber();
  if (!MakeRoomFor(*route, spec, retry, BytesOf(arguments), role)) return false;
  if (may_retry) session_.retry = {};
  const bool runs_scripts = Has(spec.flags, CommandFlag::kRunsScripts);
  role.is_tracked = runs_scripts && session_.TracksReads();
  AddWrite(*route, spec,
           {.encoded = EncodeForShard(session_, session_.database, spec, arguments),
            .runs_scripts = runs_scripts,
            .retry = retry,
            .role = role});
  if (runs_scripts && Has(spec.flags, CommandFlag::kAlone))
    last_ = QueuedCommand{&spec, OwnedArguments(arguments)};
  if (may_wait) last_ = MayBlock();
  return true;
}

bool Dispatcher::MakeRoomFor(const ShardRoute* route, const CommandSpec& spec,
                             const CommandNumber& retry, std::size_t command_bytes,
                             const PipelineRole& role) {
  if (stage_ == nullptr) return true;
  if (retry.session != 0) return false;
  if (fan_out_ != nullptr) {
    return route != nullptr && FanOutStage::Takes(spec) && fan_out_->HasRoomFor(command_bytes);
  }
  if (writes_ == nullptr || !writes_->HasRoomFor(command_bytes)) return false;
  // The broadcast would delay the reply that says that the client waits.
  if (writes_->has_messages() && Has(spec.flags, CommandFlag::kBlocking) && !role.never_blocks)
    return false;
  if (!writes_->is_coordinated() && route != nullptr && route->id == writes_->group()) return true;
  if (!WriteStage::MayShareCoordinator(spec, role)) return false;
  if (writes_->is_coordinated()) return true;
  // A batch takes two rounds of consensus, and so does one more stage.
  const bool is_worth_it = route == nullptr || requests_left_ > 1;
  return is_worth_it && writes_->SendToCoordinator();
}

void Dispatcher::AddWrite(const ShardRoute* route, const CommandSpec& spec, UnsentCommand command) {
  const bool needs_coordinator = table_->NeedsCoordinator(route, command.retry);
  if (needs_coordinator && !command.role.never_blocks &&
      Has(spec.flags, CommandFlag::kBlocking | CommandFlag::kAlone)) {
    return Route(spec, std::move(command));
  }
  if (stage_ == nullptr && needs_coordinator) {
    writes_ = BeginStage<WriteStage>(table_, table_->shards().front(), ForwardKind::kCoordinated);
  } else if (stage_ == nullptr && session_.OrdersByKey() && table_->shards().size() > 1 &&
             requests_left_ > 1 && command.retry.session == 0 && FanOutStage::Takes(spec)) {
    fan_out_ = BeginStage<FanOutStage>(table_);
  } else if (stage_ == nullptr) {
    writes_ = BeginStage<WriteStage>(table_, *route);
    writes_->Reserve(requests_left_);
    writes_->AllowBundle();
  }
  if (fan_out_ != nullptr) return fan_out_->Add(spec, *route, std::move(command));
  writes_->Add(spec, std::move(command));
}

bool Dispatcher::TakeRead(const CommandSpec& spec, Arguments arguments) {
  const bool reads_own_slots = ReadsOwnSlots(session_, *table_, spec);
  if (reads_own_slots || (table_->shards().size() > 1 && IsScan(spec))) {
    if (stage_ != nullptr) return false;
    Route(spec, {.encoded = EncodeRead(session_.database, spec, arguments),
                 .kind = ForwardKind::kReads,
                 .reads_own_slots = reads_own_slots});
    return true;
  }
  // Behind a write, a read travels with it and runs at its place in the log: a pipeline that
  // mixes both costs one round of consensus, not one for each change.
  const bool is_long = arguments.size() > kInlineReadArgumentsMax;
  // When memory is short, a read is cheaper outside the log, where its reply can wait for room.
  if ((writes_ != nullptr || fan_out_ != nullptr) && !session_.record->memory.account().IsFull()) {
    if (Has(spec.flags, CommandFlag::kFast) && !is_long)
      return TakeWrite(spec, arguments, {.only_reads = true});
    if (MayLogRead(spec, arguments))
      return TakeWrite(spec, arguments, {.only_reads = true, .is_bounded = true});
  }
  if (IsSureToBlock(spec, arguments)) return TakeWrite(spec, arguments);  // waiting needs the log
  if (env_.stopping) return Answer(&spec, Unreadable("this node is stopping"));
  const std::expected<const ShardRoute*, Reply> route = table_->Find(spec, arguments);
  if (!route) return Answer(&spec, NoStateReply(env_));
  if (Has(spec.flags, CommandFlag::kAlone) && !NeverBlocks(spec, arguments))
    last_ = QueuedCommand{&spec, OwnedArguments(arguments)};
  return ReadFrom(*route, spec, arguments, is_long);
}

bool Dispatcher::ReadFrom(const ShardRoute* route, const CommandSpec& spec, Arguments arguments,
                          bool is_long) {
  if (stage_ == nullptr && route != nullptr) return ReadOnTheSpot(spec, arguments, *route, is_long);
  if (reads_ != nullptr && route != nullptr && route->id == reads_->group()) {
    if (reads_->IsFull()) return false;
    reads_->Add(spec, arguments, OptionsOfNextRead(), is_long);
    return true;
  }
  if (SpanningReadStage::Takes(spec)) return AddSpanningRead(spec, arguments, is_long);
  if (stage_ != nullptr) return false;
  Route(spec,
        {.encoded = EncodeRead(session_.database, spec, arguments), .kind = ForwardKind::kReads});
  return true;
}

bool Dispatcher::AddSpanningRead(const CommandSpec& spec, Arguments arguments, bool is_long) {
  if (stage_ == nullptr) spanning_reads_ = BeginStage<SpanningReadStage>();
  if (reads_ != nullptr) {
    const auto is_taken = [](const Stage::Answer& answer) {
      return answer.settled || SpanningReadStage::Takes(*answer.spec);
    };
    if (env_.options.reads_are_stale || !std::ranges::all_of(reads_->answers(), is_taken))
      return false;
    const std::shared_ptr<Stage> replaced = std::move(stage_);
    spanning_reads_ = BeginStage<SpanningReadStage>();
    std::exchange(reads_, nullptr)->MoveInto(*spanning_reads_);
  }
  if (spanning_reads_ == nullptr || spanning_reads_->IsFull()) return false;
  spanning_reads_->Add(spec, arguments, OptionsOfNextRead(), is_long);
  return true;
}

ReadOptions Dispatcher::OptionsOfNextRead() {
  return {.database = session_.database,
          .random_seed = random_.Next(),
          .encodings = env_.settings.Encodings(),
          .level = table().state().feature_level};
}

// All requests of a turn arrived before it began, so one look at the lease serves them all.
bool Dispatcher::HasLease(const ShardRoute& route) {
  if (leased_group_ == route.id) return true;
  const ShardGroup* const replica = route.replica.group.get();
  leased_group_.reset();
  if (replica == nullptr || env_.options.reads_are_stale || !replica->TryLeaseRead(permit_)) {
    return false;
  }
  leased_group_ = route.id;
  return true;
}

bool Dispatcher::ReadOnTheSpot(const CommandSpec& spec, Arguments arguments,
                               const ShardRoute& route, bool is_long) {
  const bool leased = HasLease(route);
  ReadOptions options = OptionsOfNextRead();
  std::size_t refused_bytes = 0;
  bool needs_disk = false;
  if (leased && !is_long) {
    const ReadableRows rows{
        .store = env_.ports.store, .group = route.id, .tier = ReadTier::kMemory};
    ReplyBudget budget{.bytes_max = env_.options.reply_bytes_max};
    options.read_time = permit_.leader_time;
    options.lookups = &route.replica.info->lookups;
    options.hints = &route.replica.info->hints;
    Result<ReadOutcome> outcome = ExecuteRead(spec, arguments, rows, options, budget);
    if (!outcome) {
      env_.ports.fatal->StopNode(std::move(outcome).error().WithContext("read"));
      return Answer(&spec, Unreadable("this node is stopping"));
    }
    if (outcome->kind == ReadOutcome::Kind::kReply && !outcome->reply.turned_away) {
      const std::size_t bytes = ReplyMemoryBytes(outcome->reply);
      if (session_.record->memory.Admit(replies_.buffered_bytes() + bytes))
        return Answer(&spec, std::move(outcome->reply));
      refused_bytes = bytes;
    }
    if (outcome->kind == ReadOutcome::Kind::kNeedsLog) return TakeWrite(spec, arguments);
    needs_disk = outcome->kind == ReadOutcome::Kind::kWouldBlock;
  }
  reads_ = BeginStage<ReadStage>(table_, route);
  reads_->Add(spec, arguments, options, is_long);
  if (needs_disk) reads_->ExpectDiskRead();
  reads_->ExpectReply(refused_bytes);
  if (leased) reads_->UsePermit(permit_);
  return true;
}

void Dispatcher::Route(const CommandSpec& spec, UnsentCommand command,
                       std::optional<MonotonicTime> waits_until) {
  std::vector<Stage::Answer> answers;
  answers.push_back({.spec = &spec, .unsent = std::make_unique<UnsentCommand>(std::move(command))});
  Route(std::move(answers), waits_until);
}

void Dispatcher::ReadServedReply(const BlockedCommand::InShard& wait, std::size_t bytes) {
  BeginStage<ServedReplyStage>(wait, bytes);
}

void Dispatcher::Route(std::vector<Stage::Answer> answers,
                       std::optional<MonotonicTime> waits_until) {
  const Stage::Answer& last = answers.back();
  if (IsUnsent(last) && postponed_.empty() && Has(last.spec->flags, CommandFlag::kBlocking))
    last_ = MayBlock();
  BeginStage<RoutingStage>(std::move(answers), waits_until);
}

bool Dispatcher::HasUnsent(const Stage& done) const {
  return !postponed_.empty() || std::ranges::any_of(done.answers(), IsUnsent);
}

bool Dispatcher::Repeat(Stage& done, std::optional<MonotonicTime> waits_until) {
  if (postponed_.empty() && done.answers().front().needs_log) {  // it is alone
    return TakeWrite(*done.answers().front().spec, std::get<QueuedCommand>(last_).arguments.view());
  }
  if (!HasUnsent(done)) return false;
  const auto next = std::ranges::find_if(done.answers(), IsUnsent);
  if (next == done.answers().end() || IsOverBound(*next) ||
      next->reply.turned_away == TurnedAway::kNoRoom) {
    TakePostponed(done);
  } else {
    Route(done.TakeAnswers(), waits_until);
  }
  return true;
}

void Dispatcher::TakePostponed(Stage& done) {
  std::vector<Stage::Answer> answers = done.TakeAnswers();
  postponed_.insert(postponed_.begin(), std::make_move_iterator(answers.begin()),
                    std::make_move_iterator(answers.end()));
  for (; !IsUnsent(postponed_.front()); postponed_.pop_front()) {
    const Stage::Answer& answer = postponed_.front();
    replies_.Write(answer, done.started_at());
    if (answer.spec == nullptr || !CountsAsBounded(*answer.spec)) continue;
    const bool is_small = answer.encoded.empty() ? FitsBoundedRead(answer.reply)
                                                 : answer.encoded.size() <= kTravelingBytesMax &&
                                                       FitsBoundedRead(answer.Decoded());
    small_reads_ = is_small ? small_reads_ + 1 : 0;
  }
  if ((session_.node->clients.pause.IsOn(now_) && !env_.stopping) || replies_.IsBackedUp()) {
    BeginStage<PauseStage>();
    return;
  }
  if (IsOverBound(postponed_.front())) {
    small_reads_ = 0;
    ++large_reads_;
    had_large_fast_read_ = had_large_fast_read_ || !postponed_.front().unsent->role.is_bounded;
  }
  for (std::size_t reads_left =
           large_reads_ == 0 ? SIZE_MAX : kReadsPerSmallRead * small_reads_ / large_reads_;
       !postponed_.empty(); postponed_.pop_front()) {
    Stage::Answer& answer = postponed_.front();
    requests_left_ = postponed_.size();
    if (!IsUnsent(answer)) {
      stage_->AddSettled(std::move(answer));
    } else if (!Retake(*answer.spec, *answer.unsent, reads_left)) {
      return;
    }
  }
}

bool Dispatcher::Retake(const CommandSpec& spec, UnsentCommand& command, std::size_t& reads_left) {
  DataCommand decoded;
  SESHAT_CHECK(DecodeDataCommand(command.encoded, decoded).has_value());
  const ShardRoute* route = table_->Find(ScopeOf(decoded, env_.commands)).value_or(nullptr);
  if (IsScan(spec) && table_->shards().size() > 1) route = nullptr;
  const bool is_behind_write = writes_ != nullptr || fan_out_ != nullptr;
  if (command.kind == ForwardKind::kReads ||
      (command.role.only_reads && !spec.node.runs_queue && !is_behind_write)) {
    if (stage_ == nullptr && route != nullptr) reads_ = BeginStage<ReadStage>(table_, *route);
    const int selected = std::exchange(session_.database, decoded.database);
    if (spec.node.runs_queue) decoded.arguments = {spec.full_name, command.encoded};
    const bool is_long = spec.node.runs_queue || decoded.arguments.size() > kInlineReadArgumentsMax;
    const bool is_taken = ReadFrom(route, spec, decoded.arguments, is_long);
    session_.database = selected;
    return is_taken;
  }
  const bool is_counted =
      command.role.is_bounded || (command.role.only_reads && CountsAsBounded(spec));
  if (is_counted && reads_left == 0) return false;
  if (IsPublish(spec) && writes_ != nullptr) route = table_->FindGroup(writes_->group());
  if (!MakeRoomFor(route, spec, command.retry, command.encoded.size(), command.role)) return false;
  if (is_counted) --reads_left;
  AddWrite(route, spec, std::move(command));
  return true;
}

std::optional<WaitingReply> Dispatcher::WriteReplies(const Stage& done) {
  const std::span<const Stage::Answer> answers = done.answers();
  for (const Stage::Answer& answer : answers.first(answers.size() - 1))
    replies_.Write(answer, done.started_at());
  const Stage::Answer& last = answers.back();
  if (may_block()) {
    last_ = {};
    if (const std::optional<WaitingReply> waiting = last.Waiting()) return waiting;
  }
  if (std::holds_alternative<ExecCompletion>(last_)) {
    ContinueExec(last.Decoded());
  } else if (is_sealed()) {
    replies_.Write(last.spec, Complete(last.Decoded()), done.started_at());
  } else {
    replies_.Write(last, done.started_at());
  }
  return std::nullopt;
}

void Dispatcher::ContinueExec(Reply reply) {
  auto& exec = std::get<ExecCompletion>(last_);
  const ShardCalls calls(session_.node->routing, lane_);
  if (const std::optional<Reply> whole = exec.Advance(session_, calls, std::move(reply))) {
    replies_.Write(exec.spec(), *whole, exec.started_at());
    last_ = {};
  } else {
    BeginStage<AsyncStage>()->Add(session_, *exec.awaited().spec, exec.awaited().arguments.view());
  }
}

Reply Dispatcher::Complete(Reply reply) {
  const auto last = std::exchange(last_, {});
  const auto* const alone = std::get_if<QueuedCommand>(&last);
  if (alone == nullptr || reply.IsError()) return reply;
  if (const auto amend = alone->spec->node.amend) {
    return amend(session_, alone->arguments.view(), std::move(reply));
  }
  if (!alone->spec->node.watches_keys) return reply;
  WatchedKeys& watched = session_.multi.watched;
  for (std::size_t i = 0; i < reply.items.size(); ++i) {
    watched.Add(session_.database, alone->arguments.view()[i + 1],
                Revision(static_cast<std::uint64_t>(reply.items[i].integer)));
  }
  if (!watched.has_overflowed()) return Reply::Ok();
  return Reply::Error(fmt::format("ERR a client may watch at most {} keys", WatchedKeys::kKeysMax));
}

}  // namespace seshat
