#include "connection/client_connection.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <iterator>

#include "clients/idempotency_ids.h"
#include "connection/admission.h"
#include "connection/preparation.h"
#include "connection/queued_transaction.h"
#include "connection/redirection.h"
#include "events/event_feeds.h"
#include "handlers/config_report.h"
#include "handlers/node_commands.h"
#include "handlers/snapshot_commands.h"
#include "routing/leader_commands.h"
#include "routing/leaders_stage.h"
#include "routing/nodes_stage.h"
#include "routing/request_traces.h"
#include "seshat/apply/command_scope.h"
#include "seshat/apply/data_command.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/check.h"
#include "seshat/ports/fatal.h"
#include "seshat/replica/outcome_replies.h"
#include "seshat/resp/reply_decoder.h"
#include "seshat/resp/reply_encoder.h"

namespace seshat {
namespace {

// A read of more arguments than this, with all that MULTI has queued, goes to the read pool: an I/O
// thread is not for long work.
constexpr std::size_t kInlineReadArgumentsMax = 128;

std::size_t BytesOf(Arguments arguments) {
  std::size_t bytes = 0;
  for (std::string_view argument : arguments) bytes += argument.size();
  return bytes;
}

std::expected<const ShardRoute*, Reply> RouteOf(const QueuedTransaction& queued,
                                                const RoutingTable& table) {
  if (table.shards().size() == 1) return &table.shards().front();
  DataCommand transaction;
  SESHAT_CHECK(DecodeDataCommand(queued.encoded, transaction).has_value());
  return table.Find(ScopeOf(transaction, AllCommands()));
}

}  // namespace

ClientConnection::ClientConnection(std::shared_ptr<ServiceContext> context,
                                   std::shared_ptr<IoLane> lane,
                                   std::shared_ptr<ClientRecord> record, ReplySink& sink)
    : context_(std::move(context)),
      lane_(std::move(lane)),
      sink_(sink),
      session_{.context = context_, .record = std::move(record)},
      random_(static_cast<std::uint64_t>(session_.record->connected_at.since_boot.count()) +
              session_.record->id) {
  session_.inbox = std::make_shared<Inbox>(
      lane_, [this](const Reply& message) { Deliver(message); },
      [this](ClientOrder order) { Obey(order); });
  session_.record->SetInbox(session_.inbox);
  session_.record->memory.OnEviction([weak = std::weak_ptr(session_.inbox)] {
    if (const auto inbox = weak.lock()) inbox->Put(ClientOrder::kEvict);
  });
  login_.Reset();
}

ClientConnection::~ClientConnection() {
  OnClosed();
  context_->clients.Remove(*session_.record);
}

void ClientConnection::OnClosed() {
  if (closed_) return;
  closed_ = true;
  closing_ = true;
  session_.inbox->Close();
  session_.record->is_waiting.store(false, std::memory_order_relaxed);
  EndSubscriptions(session_);
  EndObservation(session_);
  if (stage_ != nullptr) stage_->Abandon();
  stage_ = nullptr;
  stage_waits_ = false;
  if (waiting_ != nullptr) {
    waiting_->owner = nullptr;
    waiting_->shard->End(waiting_->number, WaitingEnd::kGone);
  }
  blocked_.clear();
  context_->metrics.RemoveInFlight(in_flight_);
  in_flight_ = 0;
}

void ClientConnection::Obey(ClientOrder order) {
  if (order == ClientOrder::kEvict) {
    closing_ = true;
    return sink_.Abort();
  }
  if (order == ClientOrder::kCheckSubscriptions) {
    if (KeepsAccess()) return;
    order = MayListen(session_) ? ClientOrder::kCloseAfterReply : ClientOrder::kClose;
  }
  if (order == ClientOrder::kCloseAfterReply && stage_ != nullptr && !stage_waits_) {
    closing_ = true;
    return;
  }
  if (order == ClientOrder::kClose || order == ClientOrder::kCloseAfterReply) {
    closing_ = true;
    return sink_.CloseAfterFlush();
  }
  if (order == ClientOrder::kGoOn) return GoOn();
  if (order == ClientOrder::kLeaveQueue) return LeaveQueue();
  if (stage_waits_) {
    return std::shared_ptr(stage_)->StopWaiting(
        order == ClientOrder::kStopWaiting
            ? Reply::NullArray()
            : Reply::Error("UNBLOCKED client unblocked via CLIENT UNBLOCK"));
  }
  if (waiting_ == nullptr) return;
  waiting_->shard->End(waiting_->number, order == ClientOrder::kStopWaiting ? WaitingEnd::kTimeout
                                                                            : WaitingEnd::kError);
}

void ClientConnection::OnRequests(std::span<const Arguments> requests) {
  if (closing_ || requests.empty()) return;
  BeginTurn();
  received_at_ = sink_.LastRead();
  session_.record->last_active_ns.store(now_.since_boot.count(), std::memory_order_relaxed);
  in_flight_ += requests.size();
  context_->metrics.AddInFlight(requests.size());
  const bool must_wait = launched_ || waiting_ != nullptr || !blocked_.empty();
  const std::size_t taken = must_wait ? 0 : TakeAll(requests);
  if (!closing_) {
    for (Arguments arguments : requests.subspan(taken)) Block(arguments);
  }
  Flush();
}

void ClientConnection::BeginTurn() {
  now_ = context_->ports.clock->Now();
  taken_at_ = now_;
  const std::shared_ptr<const RoutingTable>& newest = lane_->Table(context_->router);
  if (table_ != newest) table_ = newest;
}

void ClientConnection::OnProtocolError(std::string_view error) {
  if (closing_ || !protocol_error_.empty()) return;
  protocol_error_ = error;
  Flush();
}

bool ClientConnection::WantsMore() const {
  // The size limit of the next request depends on the result of an AUTH that is waiting.
  if (!blocked_.empty() && !session_.IsAuthenticated()) return false;
  return !closing_ && protocol_error_.empty() &&
         in_flight_ < context_->options.connection_commands_max &&
         blocked_bytes_ < context_->options.connection_bytes_max;
}

std::size_t ClientConnection::RequestBytesMax() const {
  return session_.IsAuthenticated() ? context_->options.request_bytes_max
                                    : context_->options.unauthenticated_request_bytes_max;
}

std::size_t ClientConnection::TakeAll(std::span<const Arguments> requests) {
  std::size_t taken = 0;
  stage_bytes_ = 0;
  for (; taken < requests.size() && !closing_; ++taken) {
    requests_left_ = requests.size() - taken;
    if (!Take(requests[taken])) break;
    if (stage_ != nullptr) stage_bytes_ += BytesOf(requests[taken]);
  }
  LaunchStage();
  return taken;
}

void ClientConnection::LaunchStage() {
  if (stage_ == nullptr) return;
  launched_ = true;
  stage_->Charge(writes_ != nullptr ? MemoryUse::kWrites : MemoryUse::kReads,
                 kRequestCopies * stage_bytes_);
  writes_ = nullptr;
  reads_ = nullptr;
  bundle_ = nullptr;
  stage_->Launch();
}

bool ClientConnection::Take(Arguments arguments) {
  if (alone_ || may_wait_ || !own_commands_.empty()) return false;
  const std::expected<const CommandSpec*, Reply> resolved = AllCommands().Resolve(arguments);
  if (!resolved) {
    session_.is_transaction_broken = session_.in_transaction;
    return Refuse(nullptr, resolved.error());
  }
  const CommandSpec& spec = **resolved;
  session_.record->last_command.store(&spec, std::memory_order_relaxed);
  const LoginGate::Verdict login = login_.Check(spec, arguments, stage_ == nullptr);
  if (login == LoginGate::Verdict::kWait) return false;
  if (login == LoginGate::Verdict::kRefuse) {
    if (session_.in_transaction) session_.EndTransaction();  // only EXEC is refused in one
    return Refuse(&spec, login_.Refusal());
  }
  if (std::optional<Reply> refusal = RefusalOf(session_, spec, arguments)) {
    return Refuse(&spec, *std::move(refusal));
  }
  if (IsPaused(spec, arguments)) {
    WaitForPauseToEnd();
    return false;
  }
  if (!IsPrepared(session_, *lane_, *table_, spec, arguments, stage_ == nullptr)) return false;
  if (auto moved = RedirectionOf(session_, *table_, spec, arguments)) return Refuse(&spec, *moved);
  if (session_.in_transaction && !RunsInMulti(spec)) {
    Queue(spec, arguments);
  } else if (!Begin(spec, arguments)) {
    return false;
  }
  Observe(spec, arguments);
  return true;
}

bool ClientConnection::Refuse(const CommandSpec* spec, Reply why) {
  // The number was for this command: the next one must not get its reply.
  if (!session_.in_transaction) session_.retry = {};
  Answer(spec, std::move(why));
  return true;
}

bool ClientConnection::Begin(const CommandSpec& spec, Arguments arguments) {
  if (stage_ != nullptr && Has(spec.flags, CommandFlag::kAlone)) return false;
  if (spec.serve != nullptr) {
    if (spec.full_name == "debug" && BeginsToSleep(arguments)) return false;
    Reply reply = spec.serve(session_, arguments);
    if (spec.full_name == "reset") login_.Reset();
    for (const Reply& first : std::exchange(session_.first_replies, {})) {
      EncodeReply(first, session_.version, out_);  // such a command is kAlone: nothing is ahead
    }
    Answer(&spec, std::move(reply));
    closing_ = closing_ || session_.close_after_reply;
    return true;
  }
  if (Has(spec.flags, CommandFlag::kAsksLeader)) return TakeLeader(spec, arguments);
  if (spec.full_name == "save") return TakeSlow(spec, ExecuteSave);
  if (spec.full_name == "config|rewrite") return TakeSlow(spec, RewriteConfig);
  if (Has(spec.flags, CommandFlag::kAsksNodes)) {
    TakeNodes(spec, arguments);
    return true;
  }
  if (Has(spec.flags, CommandFlag::kBlocking))
    last_blocking_ = QueuedCommand{&spec, OwnedArguments(arguments)};
  RememberKeys(spec, arguments);
  if (Has(spec.flags, CommandFlag::kRunsScripts)) {
    if (auto stats =
            spec.full_name == "function|stats" ? BusyStatistics(*context_) : std::nullopt) {
      Answer(&spec, *std::move(stats));
      return true;
    }
    if (!TakeWrite(spec, arguments)) return false;
    RememberKeysOfScript(spec, arguments);
    return true;
  }
  if (spec.full_name == "exec") return TakeExec(spec);
  if (spec.full_name == "client|idempotency") return TakeIdempotency(spec, arguments);
  return spec.IsWrite() ? TakeWrite(spec, arguments) : TakeRead(spec, arguments);
}

void ClientConnection::Queue(const CommandSpec& spec, Arguments arguments) {
  const auto refuse = [&](std::string why) {
    session_.is_transaction_broken = true;
    Answer(&spec, Reply::Error(std::move(why)));
  };
  if (Has(spec.flags, CommandFlag::kNoMulti | CommandFlag::kAsksLeader)) {
    return refuse("ERR Command not allowed inside a transaction");
  }
  session_.queued_bytes += BytesOf(arguments);
  if (session_.queued_bytes > context_->options.request_bytes_max) {
    session_.queued.clear();
    return refuse(
        fmt::format("ERR a transaction has at most {} bytes", context_->options.request_bytes_max));
  }
  if (!session_.is_transaction_broken) {
    session_.queued.push_back({&spec, OwnedArguments(arguments)});
    session_.queued_overhead_bytes += session_.queued.back().arguments.overhead_bytes();
  }
  session_.record->commands_queued.fetch_add(1, std::memory_order_relaxed);
  Answer(&spec, Reply::Simple("QUEUED"));
}

bool ClientConnection::TakeExec(const CommandSpec& spec) {
  const auto end = [&](Reply reply) {
    session_.EndTransaction();
    Answer(&spec, std::move(reply));
    return true;
  };
  if (!session_.in_transaction) {
    Answer(&spec, Reply::Error("ERR EXEC without MULTI"));
    return true;
  }
  if (std::optional<Reply> refusal = RefusalOfQueued(session_)) return end(*std::move(refusal));
  if (session_.is_transaction_broken || session_.watched.has_overflowed()) {
    return end(Reply::Error("EXECABORT Transaction discarded because of previous errors."));
  }
  std::size_t argument_count = session_.watched.size();
  for (const QueuedCommand& queued : session_.queued) {
    argument_count += queued.arguments.view().size();
    RememberKeys(*queued.spec, queued.arguments.view());
  }
  const bool is_long = argument_count > kInlineReadArgumentsMax;
  QueuedTransaction transaction = EncodeQueued(session_);
  const auto route = RouteOf(transaction, *table_);
  if (!route) return end(route.error());
  if (transaction.only_reads && (writes_ == nullptr || is_long)) {
    const std::array<std::string_view, 2> arguments{spec.full_name, transaction.encoded};
    if (!ReadFrom(*route, spec, arguments, is_long)) return false;
  } else {
    if (std::optional<Reply> refusal = WriteRefusal()) return end(*std::move(refusal));
    if (!HasRoomFor(*route, spec, session_.retry, session_.queued_bytes)) return false;
    AddWrite(*route, spec,
             {.encoded = std::move(transaction.encoded),
              .runs_scripts = transaction.runs_scripts,
              .retry = session_.retry});
    own_commands_ = std::move(transaction.own_commands);
    for (const QueuedCommand& queued : session_.queued) {
      RememberKeysOfScript(*queued.spec, queued.arguments.view());
    }
  }
  if (stage_ != nullptr) stage_bytes_ += session_.queued_bytes;
  session_.EndTransaction();
  return true;
}

std::optional<Reply> ClientConnection::WriteRefusal() const {
  if (context_->stopping.load(std::memory_order_acquire)) {
    return NotApplied("this node is stopping");
  }
  if (writes_ != nullptr || !context_->ports.write_refusal) return std::nullopt;
  const std::optional<std::string> why = context_->ports.write_refusal();
  return why ? std::optional(WritesRefused(*why)) : std::nullopt;
}

bool ClientConnection::HasRoomFor(const ShardRoute* route, const CommandSpec& spec,
                                  const CommandNumber& retry, std::size_t command_bytes) const {
  if (stage_ == nullptr) return true;
  return writes_ != nullptr && retry.session == 0 &&
         !table_->NeedsCoordinator(route, spec, retry) && writes_->group() == route->id &&
         writes_->HasRoomFor(command_bytes);
}

void ClientConnection::AddWrite(const ShardRoute* route, const CommandSpec& spec,
                                UnsentCommand command) {
  if (table_->NeedsCoordinator(route, spec, command.retry))
    return RouteAnew(spec, std::move(command));
  if (stage_ == nullptr) {
    auto stage = std::make_shared<WriteStage>(SetUpStage(*route));
    writes_ = stage.get();
    stage_ = std::move(stage);
  }
  writes_->Add(spec, std::move(command.encoded), command.runs_scripts, command.retry);
}

void ClientConnection::RouteAnew(const CommandSpec& spec, UnsentCommand command) {
  std::vector<Stage::Answer> answers;
  answers.push_back({.spec = &spec, .unsent = std::make_unique<UnsentCommand>(std::move(command))});
  RouteAnew(std::move(answers));
}

void ClientConnection::RouteAnew(std::vector<Stage::Answer> answers) {
  for (const Stage::Answer& answer : answers) {
    if (answer.unsent == nullptr) continue;
    RememberKeysOfScripts(*answer.unsent);
    if (!Has(answer.spec->flags, CommandFlag::kBlocking)) continue;
    may_wait_ = true;
    alone_.reset();
  }
  stage_ = std::make_shared<RoutingStage>(SetUpStage(table_->shards().front()), std::move(answers),
                                          waits_until_);
}

bool ClientConnection::TakeWrite(const CommandSpec& spec, Arguments arguments) {
  const std::expected<const ShardRoute*, Reply> route = table_->Find(spec, arguments);
  if (!route) return Refuse(&spec, route.error());
  if (std::optional<Reply> refusal = WriteRefusal()) return Refuse(&spec, *std::move(refusal));
  const bool may_wait = Has(spec.flags, CommandFlag::kBlocking);
  if (may_wait && context_->feeds->is_departing()) {
    return Refuse(&spec, NotApplied("this node is leaving the cluster"));
  }
  const bool may_retry = Has(spec.flags, CommandFlag::kWrite | CommandFlag::kRunsScripts);
  const CommandNumber retry = may_retry ? session_.retry : CommandNumber();
  if (UsesBundle(*route, spec, retry)) {
    return bundle_->Add(spec, EncodeClientCommand(session_.database, arguments));
  }
  if (!HasRoomFor(*route, spec, retry, BytesOf(arguments))) return false;
  if (may_retry) session_.retry = {};
  AddWrite(*route, spec,
           {.encoded = EncodeForShard(*context_, session_.database, spec, arguments),
            .runs_scripts = Has(spec.flags, CommandFlag::kRunsScripts),
            .retry = retry});
  may_wait_ = may_wait;
  if (may_wait) alone_.reset();
  if (Has(spec.flags, CommandFlag::kRunsScripts) && Has(spec.flags, CommandFlag::kAlone)) {
    alone_.emplace(arguments);
  }
  return true;
}

bool ClientConnection::UsesBundle(const ShardRoute* route, const CommandSpec& spec,
                                  const CommandNumber& retry) {
  const bool has_changed = std::exchange(
      changes_shard_, writes_ != nullptr && route != nullptr && route->id != writes_->group());
  if ((!has_changed && bundle_ == nullptr) || !RoutingStage::FitsInBundle(spec, retry))
    return false;
  if (stage_ == nullptr && requests_left_ >= RoutingStage::kBundleCommandsMin) {
    RouteAnew({});
    bundle_ = static_cast<RoutingStage*>(stage_.get());
  }
  return bundle_ != nullptr;
}

bool ClientConnection::TakeIdempotency(const CommandSpec& spec, Arguments arguments) {
  if (arguments.size() == 3 && EqualsIgnoringCase(arguments[2], "begin")) {
    const std::vector<std::string> begin = BeginSessionCommand(*context_, session_.user->name);
    return TakeWrite(spec, std::vector<std::string_view>(begin.begin(), begin.end()));
  }
  const std::expected<CommandNumber, Reply> retry =
      ReadRetry(session_.user->name, arguments.subspan(2));
  if (retry) session_.retry = *retry;
  Answer(&spec, retry ? Reply::Ok() : retry.error());
  return true;
}

std::optional<const ShardRoute*> ClientConnection::RouteUnlessRefused(const CommandSpec& spec,
                                                                      Arguments arguments) {
  if (context_->stopping.load(std::memory_order_acquire)) {
    Answer(&spec, Unreadable("this node is stopping"));
    return std::nullopt;
  }
  const std::expected<const ShardRoute*, Reply> route = table_->Find(spec, arguments);
  if (route) return *route;
  Answer(&spec, route.error());
  return std::nullopt;
}

bool ClientConnection::TakeRead(const CommandSpec& spec, Arguments arguments) {
  // Behind a write, a short read travels with it and runs at its place in the log: a pipeline that
  // mixes both costs one round of consensus, not one for each change.
  const bool is_long = arguments.size() > kInlineReadArgumentsMax;
  const bool is_short = Has(spec.flags, CommandFlag::kFast) && !is_long &&
                        !memory()->account().IsFull();  // a reply from the log cannot wait for room
  if (is_short && (writes_ != nullptr || bundle_ != nullptr)) return TakeWrite(spec, arguments);
  if (IsSureToWait(spec, arguments)) return TakeWrite(spec, arguments);  // waiting needs the log
  const std::optional<const ShardRoute*> route = RouteUnlessRefused(spec, arguments);
  if (!route) return true;
  if (Has(spec.flags, CommandFlag::kAlone)) alone_.emplace(arguments);
  return ReadFrom(*route, spec, arguments, is_long);
}

bool ClientConnection::ReadFrom(const ShardRoute* route, const CommandSpec& spec,
                                Arguments arguments, bool is_long) {
  if (route == nullptr) {
    if (stage_ != nullptr) return false;
    RouteAnew(spec, {.encoded = EncodeRead(session_.database, spec, arguments),
                     .kind = ForwardKind::kReads});
    return true;
  }
  if (stage_ == nullptr) return ReadOnTheSpot(spec, arguments, *route, is_long);
  if (reads_ == nullptr || reads_->IsFull() || reads_->group() != route->id) return false;
  reads_->Add(spec, arguments, OptionsOfNextRead(), is_long);
  return true;
}

ReadOptions ClientConnection::OptionsOfNextRead() {
  return {.database = session_.database,
          .random_seed = random_.Next(),
          .encodings = context_->settings.Encodings()};
}

bool ClientConnection::ReadOnTheSpot(const CommandSpec& spec, Arguments arguments,
                                     const ShardRoute& route, bool is_long) {
  const ShardGroup* replica = route.replica.group.get();
  ReadPermit permit;
  const bool leased =
      replica != nullptr && !context_->options.reads_are_stale && replica->TryLeaseRead(permit);
  ReadOptions options = OptionsOfNextRead();
  std::size_t refused_bytes = 0;
  if (leased && !is_long) {
    const ReadableRows rows{
        .store = context_->ports.store, .group = route.id, .tier = ReadTier::kMemory};
    ReplyBudget budget{.bytes_max = context_->options.reply_bytes_max};
    options.read_time = permit.leader_time;
    options.lookups = &route.replica.info->lookups;
    options.hints = &route.replica.info->hints;
    Result<ReadOutcome> outcome = ExecuteRead(spec, arguments, rows, options, budget);
    if (!outcome) {
      context_->ports.fatal->StopNode(std::move(outcome).error().WithContext("read"));
      Answer(&spec, Unreadable("this node is stopping"));
      return true;
    }
    if (outcome->kind == ReadOutcome::Kind::kReply && !WhyTurnedAway(outcome->reply)) {
      const std::size_t bytes = ReplyMemoryBytes(outcome->reply);
      if (memory()->Admit(out_.size() + bytes)) {
        Answer(&spec, std::move(outcome->reply));
        return true;
      }
      refused_bytes = bytes;
    }
    if (outcome->kind == ReadOutcome::Kind::kNeedsLog) return TakeWrite(spec, arguments);
  }
  auto stage = std::make_shared<ReadStage>(SetUpStage(route));
  reads_ = stage.get();
  stage_ = std::move(stage);
  reads_->Add(spec, arguments, options, is_long);
  reads_->ExpectReply(refused_bytes);
  if (leased) reads_->UsePermit(permit);
  return true;
}

// Alone in its stage: it is about what came before, so that must have ended.
bool ClientConnection::TakeLeader(const CommandSpec& spec, Arguments arguments) {
  if (stage_ != nullptr) return false;
  if (std::optional<Reply> error = CheckLeaderCommand(spec, arguments)) {
    Answer(&spec, *std::move(error));
    return true;
  }
  if (const std::optional<const ShardRoute*> route = RouteUnlessRefused(spec, arguments)) {
    stage_ = std::make_shared<LeadersStage>(SetUpStage(**route), spec, arguments);
  }
  return true;
}

bool ClientConnection::TakeSlow(const CommandSpec& spec, SlowStage::Work work) {
  if (table_->shards().empty()) {
    Answer(&spec, NotFoundedYet());
  } else {
    stage_ = std::make_shared<SlowStage>(SetUpStage(table_->shards().front()), spec, work);
  }
  return true;
}

void ClientConnection::TakeNodes(const CommandSpec& spec, Arguments arguments) {
  if (table_->shards().empty()) return Answer(&spec, NotFoundedYet());
  stage_ = std::make_shared<NodesStage>(SetUpStage(table_->shards().front()), spec, arguments);
}

Reply ClientConnection::RunOwn(const QueuedCommand& command) {
  const Arguments arguments = command.arguments.view();
  if (!Has(command.spec->flags, CommandFlag::kAsksNodes)) {
    return command.spec->serve(session_, arguments);
  }
  return NodesStage::Tell(SetUpStage(table_->shards().front()), *command.spec, arguments);
}

StageSetup ClientConnection::SetUpStage(const ShardRoute& route) {
  const bool skips_own = session_.tracking && session_.tracking->skips_own;
  return {.context = context_,
          .lane = lane_,
          .table = table_,
          .route = &route,
          .owner = this,
          .client = session_.record,
          .version = session_.version,
          .started_at = now_,
          .received_at = received_at_,
          .trace = BeginTrace(*context_),
          .noloop_client = skips_own ? session_.record->id : 0};
}

void ClientConnection::OnStageDone() {
  const bool paused_before = !WantsMore();
  BeginTurn();
  received_at_ = {};
  const std::shared_ptr<Stage> stage = std::move(stage_);
  stage_ = nullptr;
  launched_ = false;
  if (std::exchange(stage_waits_, false)) {
    SetWaiting(false);
    if (context_->feeds->is_leaving() && stage->answers().back().reply.IsError()) {
      return Obey(ClientOrder::kClose);
    }
  }
  if (stage->answers().front().needs_log) {  // it is alone in its stage
    TakeWrite(*stage->answers().front().spec, alone_->view());
  } else if (std::ranges::any_of(stage->answers(),
                                 [](const auto& answer) { return answer.unsent != nullptr; })) {
    TraceStage(*context_, *stage, now_);
    RouteAnew(stage->TakeAnswers());
    return LaunchStage();
  } else {
    EncodeStage(*stage);
    SendHeldMessages();
  }
  if (stage_ != nullptr) {
    LaunchStage();
  } else if (waiting_ == nullptr) {
    TakeBlocked();
  }
  Flush();
  TraceStage(*context_, *stage, now_);
  if (paused_before && !closed_ && WantsMore()) sink_.ResumeReading();
}

void ClientConnection::TakeBlocked() {
  if (blocked_.empty()) return;
  std::vector<Arguments> requests;
  requests.reserve(blocked_.size());
  for (const OwnedArguments& blocked : blocked_) requests.push_back(blocked.view());
  const std::size_t taken = TakeAll(requests);
  for (std::size_t i = 0; i < taken; ++i) {
    blocked_bytes_ -= blocked_.front().size_bytes() + blocked_.front().overhead_bytes();
    blocked_.pop_front();
  }
  if (closing_) blocked_.clear();
}

void ClientConnection::Block(Arguments arguments) {
  const OwnedArguments& blocked = blocked_.emplace_back(arguments);
  blocked_bytes_ += blocked.size_bytes() + blocked.overhead_bytes();
}

void ClientConnection::ChargeMemory() {
  const std::size_t queued = session_.queued.empty() ? 0 : session_.queued_bytes;
  const std::size_t retained = session_.queued_overhead_bytes + session_.watched.memory_bytes() +
                               session_.subscription_bytes;
  charge_.Set(kRequestCopies * (blocked_bytes_ + queued) + retained);
  memory()->SetAwaitsReply(InFlight() > 0);
  // The account lets one client exceed its bound, so that client needs a limit of its own.
  if (retained > memory()->account().client_bytes_max() + context_->options.request_bytes_max) {
    memory()->NoteEviction();
    Obey(ClientOrder::kEvict);
  }
}

void ClientConnection::Flush() {
  if (!done_.empty()) {
    const MonotonicTime now = context_->ports.clock->Now();
    for (const Done& done : done_) {
      context_->metrics.Record(done.spec, done.is_error, now - done.started_at);
    }
    in_flight_ -= done_.size();
    context_->metrics.RemoveInFlight(done_.size());
    done_.clear();
  }
  const bool idle = stage_ == nullptr && waiting_ == nullptr && blocked_.empty();
  if (idle) last_blocking_.reset();
  if (idle && !closing_ && !protocol_error_.empty()) {
    EncodeError(protocol_error_, out_);
    closing_ = true;
  }
  if (!out_.empty()) sink_.Send(std::exchange(out_, {}));
  ChargeMemory();
  if (closing_ && stage_ == nullptr && !closed_) {
    context_->metrics.RemoveInFlight(in_flight_);
    in_flight_ = 0;
    sink_.CloseAfterFlush();
  }
}

}  // namespace seshat
