#include "connection/client_connection.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <functional>
#include <utility>
#include <vector>

#include "connection/admission.h"
#include "connection/command_sampling.h"
#include "connection/preparation.h"
#include "connection/redirection.h"
#include "seshat/routing/request_traces.h"

namespace seshat {
namespace {

// A shard without a leader must not hold up a shutdown.
constexpr Duration kLeaveQueueTimeout = std::chrono::seconds(2);
// Then the other connections of the thread get their turn. A socket may hand over dozens of batches
// at once, so this is well below kTimeSlice.
constexpr Duration kTurnTimeMax = std::chrono::milliseconds(2);

// A socket hands over a long pipeline in several batches within one turn. If it begins with writes,
// they wait for the end of that turn, or the other batches would need a round of their own.
bool ShouldAwaitMore(const Environment& env, std::span<const Arguments> requests) {
  constexpr std::size_t kFullBatch = 128;  // as in TcpSession
  constexpr std::size_t kInspectedRequests = 8;
  if (requests.size() < kFullBatch) return false;
  const auto may_write = [&](Arguments arguments) {
    const CommandSpec* const spec = env.commands.Find(arguments[0]);
    return spec != nullptr && Has(spec->flags, CommandFlag::kWrite | CommandFlag::kRunsScripts);
  };
  return std::ranges::any_of(requests.first(kInspectedRequests), may_write);
}

// The refused command that later ones rely on, now that `spec` has been refused after `prefix`.
const CommandSpec* PrefixAfter(const CommandSpec* prefix, const CommandSpec& spec, Arguments args) {
  constexpr std::string_view kNumber = "client|idempotency";  // with an id, for one command
  if (prefix != nullptr && prefix->full_name != kNumber)
    return spec.node.ends_multi && !prefix->node.selects_database ? nullptr : prefix;
  const bool is_prefix = spec.node.selects_database || spec.node.watches_keys ||
                         spec.full_name == "multi" ||
                         (spec.full_name == kNumber && args.size() == 4);
  return is_prefix ? &spec : nullptr;
}

// Reads do not wait for other callers (BatchDelay).
bool MayBeDelayed(const CommandSpec* spec) {
  return spec != nullptr && Has(spec->flags, CommandFlag::kWrite | CommandFlag::kRunsScripts);
}

bool HasOnlyWritesAcrossShards(const Stage& stage) {
  return stage.is_coordinated() &&
         std::ranges::all_of(stage.answers(), MayBeDelayed, &Stage::Answer::spec);
}

}  // namespace

ClientConnection::ClientConnection(std::shared_ptr<Subsystems> node, std::shared_ptr<IoLane> lane,
                                   std::shared_ptr<ClientRecord> record, ReplySink& sink)
    : lane_(std::move(lane)),
      sink_(sink),
      session_{.node = std::move(node), .record = std::move(record)},
      blocked_(*lane_, node_.feeds, std::bind_front(&ClientConnection::OnUnblocked, this)) {
  session_.inbox = std::make_shared<Inbox>(
      std::bind_front(&IoLane::Push, lane_),
      [this](const Reply& message) { replies_.Deliver(message, AwaitsReply()); },
      [this](ClientOrder order) { Obey(order); }, &sink_);
  session_.record->SetInbox(session_.inbox);
  session_.record->memory.OnEviction(session_.inbox->Later(ClientOrder::kEvict));
  session_.record->memory.OnProbe(session_.inbox->Later(ClientOrder::kNoteServed));
  login_.Reset();
}

ClientConnection::~ClientConnection() {
  OnClosed();
  node_.clients.registry.Remove(*session_.record);
}

void ClientConnection::OnClosed() {
  if (std::exchange(closed_, true)) return;
  closing_ = true;
  session_.inbox->Close();
  session_.record->SetBlockedCommand(nullptr);
  session_.record->is_paused.store(false, std::memory_order_relaxed);
  session_.EndSubscriptions();
  session_.EndTracking();
  session_.EndMonitoring();
  audit_.OnClosed(dispatcher_.stage());
  if (const std::shared_ptr<Stage> stage = dispatcher_.ReleaseStage()) stage->Abandon();
  blocked_.Stop(WaitingEnd::kGone);
  backlog_.clear();
  replies_.RemoveInFlight(replies_.in_flight());
}

void ClientConnection::OnRequests(std::span<const Arguments> requests) {
  if (closing_ || requests.empty()) return;
  dispatcher_.BeginTurn();
  dispatcher_.set_received_at(sink_.LastRead());
  session_.record->last_active_ns.store(dispatcher_.now().since_boot.count(),
                                        std::memory_order_relaxed);
  is_pipelining_ = requests.size() > 1 || replies_.in_flight() > 0 || blocked_.is_waiting();
  replies_.AddInFlight(requests.size());
  const bool is_delayed = delay_.IsActive(dispatcher_.now());
  if (!IsIdle()) delay_.OnLateRequests(requests.size());
  const bool is_next = IsIdle() && backlog_.empty() && !is_delayed;
  const bool awaits_more = is_next && ShouldAwaitMore(node_.env, requests);
  if (awaits_more) session_.inbox->Put(ClientOrder::kGoOn);
  const std::size_t taken = is_next && !awaits_more ? TakeAll(requests) : 0;
  for (std::size_t i = taken; i < requests.size() && !closing_; ++i) {
    const OwnedArguments& kept = backlog_.emplace_back(requests[i]);
    backlog_bytes_ += kept.size_bytes() + kept.overhead_bytes();
    if (is_delayed) delay_.OnRequest(MayBeDelayed(node_.env.commands.Find(requests[i][0])));
  }
  if (is_delayed && IsIdle() && !delay_.IsActive(dispatcher_.now())) TakeBacklog();
  Flush();
}

void ClientConnection::OnProtocolError(std::string_view error) {
  if (closing_ || !protocol_error_.empty()) return;
  protocol_error_ = error;
  Flush();
}

bool ClientConnection::WantsMore() const {
  // The size limit of the next request depends on the result of an AUTH that is waiting.
  if (!backlog_.empty() && !session_.IsAuthenticated()) return false;
  return !closing_ && protocol_error_.empty() &&
         replies_.in_flight() < node_.env.options.connection_commands_max &&
         backlog_bytes_ < node_.env.options.connection_bytes_max;
}

std::size_t ClientConnection::RequestBytesMax() const {
  return session_.IsAuthenticated() ? node_.env.options.request_bytes_max
                                    : node_.env.options.unauthenticated_request_bytes_max;
}

std::size_t ClientConnection::InFlight() const {
  if (session_.holds_output) return replies_.in_flight() + 1;
  if (!blocked_.is_waiting()) return replies_.in_flight();
  return node_.feeds.is_leaving() ? 1 : 0;  // see LeaveQueueIfLeaving
}

Duration ClientConnection::IdleTimeout() const {
  if (blocked_.is_waiting() || session_.IsSubscribed() || session_.is_monitor) return Duration(0);
  return std::chrono::seconds(node_.env.settings.idle_timeout_seconds.load());
}

OutputLimits ClientConnection::LimitsOfOutput() const {
  const RuntimeSettings& settings = node_.env.settings;
  if (session_.replica.only_file) return settings.OutputLimitsOf(ClientClass::kReplica);
  return settings.OutputLimitsOf(session_.IsSubscribed() ? ClientClass::kPubSub
                                                         : ClientClass::kNormal);
}

std::size_t ClientConnection::TakeAll(std::span<const Arguments> requests) {
  taken_at_ = dispatcher_.now();
  taking_ = requests;
  delay_.OnSent();
  dispatcher_.Prefetch(requests);
  AccessTimes::Batch accesses(node_.clients.access_times, taken_at_);
  std::size_t taken = 0;
  while (taken < requests.size() && !closing_ &&
         Take(requests[taken], requests.subspan(taken + 1), accesses)) {
    ++taken;
    audit_.OnTaken();
    if (taken < requests.size() && IsIdle() && taken_at_ - dispatcher_.now() >= kTurnTimeMax) {
      session_.inbox->Put(ClientOrder::kGoOn);
      break;
    }
  }
  if (taken < requests.size()) audit_.OnPostponed();
  accesses.Store();
  dispatcher_.Launch();
  return taken;
}

void ClientConnection::TakeBacklog() {
  if (delay_.IsActive(dispatcher_.now())) {
    return lane_->PushAt(delay_.until(), session_.inbox->Later(ClientOrder::kGoOn));
  }
  if (backlog_.empty()) return;
  std::vector<Arguments> requests;
  requests.reserve(backlog_.size());
  for (const OwnedArguments& kept : backlog_) requests.push_back(kept.view());
  for (std::size_t taken = TakeAll(requests); taken > 0 && !backlog_.empty(); --taken) {
    backlog_bytes_ -= backlog_.front().size_bytes() + backlog_.front().overhead_bytes();
    backlog_.pop_front();
  }
  if (closing_) backlog_.clear();
}

bool ClientConnection::Take(Arguments arguments, std::span<const Arguments> later,
                            AccessTimes::Batch& accesses) {
  if (dispatcher_.is_sealed()) return false;
  if (dispatcher_.stage() == nullptr && replies_.IsBackedUp()) return false;
  const std::expected<const CommandSpec*, Reply> resolved = node_.env.commands.Resolve(arguments);
  if (!resolved) {
    const CommandSpec* const named = node_.env.commands.Find(arguments[0]);
    return dispatcher_.Refuse(nullptr, Reject(session_, named, resolved.error()));
  }
  const CommandSpec& spec = **resolved;
  session_.record->last_command.store(&spec, std::memory_order_relaxed);
  audit_.OnCommand(spec, arguments);

  const bool is_next = dispatcher_.stage() == nullptr;
  const LoginGate::Verdict login = login_.Check(spec, arguments, is_next);
  if (login == LoginGate::Verdict::kWait) return false;
  if (login == LoginGate::Verdict::kRefuse) {
    if (session_.multi.is_open()) session_.EndTransaction();  // only EXEC is refused in one
    if (!dispatcher_.Refuse(&spec, login_.Refusal())) return false;
    refused_prefix_ = PrefixAfter(refused_prefix_, spec, arguments);
    return true;
  }
  if (refused_prefix_ != nullptr && refused_prefix_ != &spec) {
    closing_ =
        dispatcher_.Refuse(&spec, NotApplied("it relies on a refused command, so reconnect"));
    return closing_;
  }
  refused_prefix_ = nullptr;
  if (auto refusal = RefusalOf(session_, spec, arguments))
    return dispatcher_.Refuse(&spec, *std::move(refusal));
  const RoutingTable& table = dispatcher_.table();
  const bool is_paused = WaitsForPause(spec, arguments);
  session_.record->is_paused.store(is_paused, std::memory_order_relaxed);
  if (is_paused || !IsPrepared(session_, *lane_, table, spec, arguments, is_next)) return false;
  if (auto moved = RedirectionOf(session_, table, spec, arguments))
    return dispatcher_.Refuse(&spec, *moved);

  if (!dispatcher_.Take(spec, arguments, later)) return false;
  audit_.OnAdmitted();
  if (Has(spec.flags, CommandFlag::kBlocking) && !session_.multi.is_open())
    last_blocking_ = std::make_shared<QueuedCommand>(&spec, OwnedArguments(arguments));
  if (spec.node.logs_out) login_.Reset();
  session_.has_sent_commands |= !Has(spec.flags, CommandFlag::kNoAuth);
  closing_ = closing_ || session_.close_after_reply;
  Observe(spec, arguments, accesses);
  return true;
}

bool ClientConnection::WaitsForPause(const CommandSpec& spec, Arguments arguments) {
  TrafficPause& pause = node_.clients.pause;
  if (!IsPaused(session_, spec, arguments, dispatcher_.now())) {
    if (spec.node.pauses_node == nullptr || session_.has_slept || session_.multi.is_open() ||
        !IsIdle())
      return false;
    const Duration time = spec.node.pauses_node(session_, arguments);
    if (time <= Duration::zero()) return false;
    session_.has_slept = true;
    pause.Begin(dispatcher_.now(), time, /*only_writes=*/false);
  }
  lane_->PushAt(pause.until(), session_.inbox->Later(ClientOrder::kGoOn));
  return true;
}

void ClientConnection::Observe(const CommandSpec& spec, Arguments arguments,
                               AccessTimes::Batch& accesses) {
  LocalClients& clients = node_.clients;
  if (!session_.record->no_touch.load(std::memory_order_relaxed) ||
      Has(spec.flags, CommandFlag::kWrite | CommandFlag::kTouches)) {
    accesses.Touch(spec, arguments);
  }
  SampleCommand(session_, dispatcher_.table(), lane_->sampler(),
                {.spec = &spec, .arguments = arguments, .pipeline = taking_, .at = taken_at_});
  if (clients.monitors.any() && !Has(spec.flags, CommandFlag::kAdmin)) {
    clients.monitors.Tell(Monitors::Line(node_.env.ports.clock->WallNow(), session_.database,
                                         session_.record->address.remote, spec, arguments));
  }
  if (session_.multi.is_open()) return;
  if (!spec.node.keeps_caching) session_.caching_is_said = false;
  if (dispatcher_.stage() != nullptr) return;  // which notes it when it is answered
  const MonotonicTime now = node_.env.Now();
  TraceCommand(node_.env, spec, taken_at_, now);
  const Duration took = now - std::exchange(taken_at_, now);
  if (!spec.node.runs_queue) clients.NoteIfSlow(*session_.record, spec, arguments, took);
}

template <typename Step>
void ClientConnection::Resume(const Step& step) {
  const bool was_paused = !WantsMore();
  dispatcher_.BeginTurn();
  if (!step()) return Close();
  IsIdle() ? TakeBacklog() : dispatcher_.Launch();
  Flush();
  if (was_paused && !closed_ && WantsMore()) sink_.ResumeReading();
}

void ClientConnection::OnStageDone() {
  const std::shared_ptr<Stage> stage = dispatcher_.ReleaseStage();
  dispatcher_.set_received_at({});
  const bool was_blocked = blocked_.EndWaitInStage();
  const bool is_repeated = dispatcher_.HasUnsent(*stage);
  Resume([&] {
    if (was_blocked) SetBlocked(false);
    if (was_blocked && TakeLeftQueue() && stage->answers().back().reply.IsError()) return false;
    if (is_repeated) TraceStage(node_.env, *stage, dispatcher_.now());
    if (dispatcher_.Repeat(*stage, blocked_.until)) return true;
    if (const std::optional<WaitingReply> waiting = dispatcher_.WriteReplies(*stage)) {
      SetBlocked(true);
      blocked_.WaitInShard(*stage, *waiting, dispatcher_.now());
      LeaveQueueIfLeaving();
    } else {
      blocked_.until.reset();
    }
    const auto may_be_delayed = [&](const OwnedArguments& request) {
      return MayBeDelayed(node_.env.commands.Find(request.view()[0]));
    };
    if (HasOnlyWritesAcrossShards(*stage) && std::ranges::all_of(backlog_, may_be_delayed)) {
      delay_.OnAnswered(stage->answers().size(), stage->started_at(), dispatcher_.now());
    }
    if (dispatcher_.stage() == nullptr) replies_.SendHeldMessages();
    return true;
  });
  if (!is_repeated) TraceStage(node_.env, *stage, dispatcher_.now());
}

void ClientConnection::OnStageWaits() {
  blocked_.WaitInStage(*dispatcher_.stage());
  SetBlocked(true);
  replies_.SendHeldMessages();
  LeaveQueueIfLeaving();
}

void ClientConnection::OnUnblocked(const BlockedCommand::InShard& wait, const Reply& reply) {
  Resume([&] {
    SetBlocked(false);
    const std::size_t announced_bytes = RoomNeededBy(reply);
    if (TakeLeftQueue() && reply.IsError() && announced_bytes == 0) return false;
    if (reply.items.size() == 2 && reply.items[0].turned_away) {  // its slot has moved
      dispatcher_.Route(*wait.spec, {.encoded = reply.items[1].text}, blocked_.until);
    } else {
      blocked_.until.reset();
      if (last_blocking_) {
        node_.clients.NoteIfSlow(*session_.record, *wait.spec, last_blocking_->arguments.view(),
                                 wait.took);
      }
      announced_bytes > 0 ? dispatcher_.ReadServedReply(wait, announced_bytes)
                          : replies_.Write(wait.spec, reply, wait.started_at);
    }
    return true;
  });
}

void ClientConnection::Obey(ClientOrder order) {
  switch (order) {
    case ClientOrder::kEvict:
      return CutOff("it holds memory that other clients are waiting for (mem_clients_limit)");
    case ClientOrder::kCloseForLostMessages:
      return CloseForLostMessages();
    case ClientOrder::kNoteServed:
      return memory()->NoteServed();
    case ClientOrder::kCheckSubscriptions:
      if (KeepsAccess()) return;
      return Obey(session_.MayListen() ? ClientOrder::kCloseAfterReply : ClientOrder::kClose);
    case ClientOrder::kCloseAfterReply:
      closing_ = true;
      if (AwaitsReply()) return;
      [[fallthrough]];
    case ClientOrder::kClose:
      return Close();
    case ClientOrder::kStopWaiting:
      return blocked_.Stop(WaitingEnd::kTimeout);
    case ClientOrder::kStopWaitingWithError:
      return blocked_.Stop(WaitingEnd::kError);
    case ClientOrder::kLeaveQueue:
      return LeaveQueueIfLeaving();
    case ClientOrder::kReleaseOutput:
      replies_.ReleaseOutput();
      return ChargeMemory();
    case ClientOrder::kGoOn:
      if (!IsIdle()) return;
      return Resume([] { return true; });
  }
}

// The replies that the client still awaits may hold the only copies of elements.
void ClientConnection::CloseForLostMessages() {
  if (std::exchange(has_lost_messages_, true)) return;
  closing_ = true;
  LeaveQueueIfLeaving();
  if (IsIdle()) Close();
}

void ClientConnection::SetBlocked(bool is_blocked) {
  session_.record->SetBlockedCommand(is_blocked ? last_blocking_ : nullptr);
  is_blocked ? replies_.RemoveInFlight(1) : replies_.AddInFlight(1);
  memory()->SetAwaitsReply(!is_blocked);
  if (is_blocked) sink_.OnNothingOwed();
}

void ClientConnection::LeaveQueueIfLeaving() {
  const bool is_node_leaving = node_.feeds.is_leaving();
  if (!is_node_leaving && !has_lost_messages_) return;
  leaves_queue_ = blocked_.is_waiting();
  const Duration timeout = is_node_leaving ? kLeaveQueueTimeout : node_.env.options.leaderless_wait;
  blocked_.IfStillInShard(node_.env.Now() + timeout, [this] { Close(); });
  blocked_.Stop(is_pipelining_ ? WaitingEnd::kTimeout : WaitingEnd::kError);
}

// A node that gets a replica again stops departing, but its waits still end with an error.
bool ClientConnection::TakeLeftQueue() {
  return std::exchange(leaves_queue_, false) || node_.feeds.is_leaving();
}

bool ClientConnection::KeepsAccess() const {
  if (login_.IsRevoked() || !session_.MayListen()) return false;
  const std::shared_ptr<const UserRules> rules = session_.user->rules();
  const CommandSpec& monitor = *node_.env.commands.Find("monitor");
  if (session_.is_monitor && rules->Check(monitor, std::array{monitor.full_name})) return false;
  const bool is_blocked = last_blocking_ && (dispatcher_.may_block() || blocked_.is_waiting());
  if (session_.user->IsOutdated()) {
    return !is_blocked && !session_.is_monitor && !session_.IsSubscribed();
  }
  return !is_blocked || !rules->Check(*last_blocking_->spec, last_blocking_->arguments.view());
}

void ClientConnection::Close() {
  closing_ = true;
  replies_.ReleaseOutput();
  if (!has_lost_messages_) return sink_.CloseAfterFlush();
  sink_.CutOff("it may have missed messages, because its node was cut off or too slow");
}

void ClientConnection::CutOff(std::string_view reason) {
  closing_ = true;
  sink_.CutOff(reason);
}

void ClientConnection::Flush() {
  if (IsIdle() && backlog_.empty()) {
    last_blocking_.reset();
    if (!protocol_error_.empty() && !std::exchange(closing_, true))
      replies_.WriteProtocolError(protocol_error_);
  }
  replies_.Flush();
  ChargeMemory();
  if (closing_ && dispatcher_.stage() == nullptr && !leaves_queue_ && !closed_) {
    replies_.RemoveInFlight(replies_.in_flight());
    Close();
  }
}

void ClientConnection::ChargeMemory() {
  const std::size_t retained = session_.multi.overhead_bytes() + session_.subscription_bytes;
  charge_.Set(kRequestCopies * (backlog_bytes_ + session_.multi.argument_bytes()) + retained);
  memory()->SetAwaitsReply(InFlight() > 0);
  // The account lets one client exceed its bound, so that client needs a limit of its own.
  if (retained > memory()->account().client_bytes_max() + node_.env.options.request_bytes_max) {
    memory()->NoteEviction();
    CutOff(
        "its subscriptions, watched keys and queued commands take too much memory "
        "(mem_clients_limit)");
  }
}

}  // namespace seshat
