// ClientConnection: what goes out to the client. What comes in is in client_connection.cc.
#include <fmt/format.h>

#include <chrono>
#include <iterator>
#include <utility>

#include "connection/client_connection.h"
#include "events/event_feeds.h"
#include "handlers/node_commands.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/check.h"
#include "seshat/replica/outcome_replies.h"
#include "seshat/resp/reply_encoder.h"

namespace seshat {
namespace {

// Replies are handed on once they are this long: the sink drops what is over the client's limit, so
// that a turn full of reads of large values does not gather them all here first.
constexpr std::size_t kSendBytes = 1 << 20;
// A shard without a leader must not hold up a shutdown.
constexpr Duration kLeaveQueueTimeout = std::chrono::seconds(2);

}  // namespace

void ClientConnection::Answer(const CommandSpec* spec, Reply reply) {
  if (stage_ != nullptr) {
    stage_->AddSettled(spec, std::move(reply));
  } else {
    Encode(spec, alone_ ? RememberWatched(reply) : reply, now_);
  }
}

Reply ClientConnection::RememberWatched(const Reply& revisions) {
  const OwnedArguments watch = *std::exchange(alone_, std::nullopt);
  if (revisions.IsError() || !EqualsIgnoringCase(watch.view()[0], "watch")) return revisions;
  for (std::size_t i = 0; i < revisions.items.size(); ++i) {
    session_.watched.Add(session_.database, watch.view()[i + 1],
                         Revision(static_cast<std::uint64_t>(revisions.items[i].integer)));
  }
  if (session_.watched.has_overflowed()) {
    return Reply::Error(
        fmt::format("ERR a client may watch at most {} keys", WatchedKeys::kKeysMax));
  }
  return Reply::Ok();
}

Reply ClientConnection::Complete(const Stage::Answer& answer) {
  Reply reply = answer.Decoded();
  if (alone_) return RememberWatched(reply);
  const auto own_commands = std::exchange(own_commands_, {});
  if (reply.type != Reply::Type::kArray) return reply;  // not run, or nobody knows
  // SUBSCRIBE has a reply for each channel. As in Redis, the array still has one element for each
  // command, and the replies that do not fit follow it.
  std::size_t extra = 0;
  std::vector<Reply> applied = std::exchange(reply.items, {});
  reply.items.reserve(applied.size() + own_commands.size());
  auto next = std::make_move_iterator(applied.begin());
  const auto end = std::make_move_iterator(applied.end());
  for (const auto& [place, command] : own_commands) {
    for (; reply.items.size() < place + extra && next != end; ++next) reply.items.push_back(*next);
    Reply last = RunOwn(command);
    extra += session_.first_replies.size();
    for (Reply& first : std::exchange(session_.first_replies, {})) {
      reply.items.push_back(std::move(first));
    }
    reply.items.push_back(std::move(last));
  }
  reply.items.insert(reply.items.end(), next, end);
  const auto surplus = reply.items.end() - static_cast<std::ptrdiff_t>(extra);
  session_.replies_after_exec.assign(surplus, reply.items.end());
  reply.items.erase(surplus, reply.items.end());
  return reply;
}

void ClientConnection::Encode(const CommandSpec* spec, const Reply& reply,
                              MonotonicTime started_at) {
  if (reply.IsError()) context_->metrics.RecordError(reply.text);
  done_.push_back({.spec = spec, .is_error = reply.IsError(), .started_at = started_at});
  const std::vector<Reply> following = std::exchange(session_.replies_after_exec, {});
  if (DropsReply(spec)) return;
  EncodeReply(reply, session_.version, out_);
  for (const Reply& next : following) EncodeReply(next, session_.version, out_);
  SendIfLong();
}

bool ClientConnection::DropsReply(const CommandSpec* spec) {
  if (session_.replies_to_drop == 0) return false;
  if (session_.replies_to_drop != Session::kAllReplies) --session_.replies_to_drop;
  // As with Redis: what SUBSCRIBE answers is a message.
  return spec == nullptr || session_.in_transaction || !spec->full_name.ends_with("subscribe");
}

void ClientConnection::Deliver(const Reply& message) {
  std::string_view kind;
  if (!message.items.empty()) kind = message.items.front().text;
  const bool is_invalidation = kind == "invalidate";
  // It may be about a command that this client waits for. Its reply goes first.
  if (is_invalidation && stage_ != nullptr && !stage_waits_)
    return held_messages_.push_back(message);
  std::string bytes;
  if (session_.version == RespVersion::kResp3 ||
      (!is_invalidation && kind != "tracking-redir-broken")) {
    EncodeReply(message, session_.version, bytes);
  } else if (is_invalidation && session_.IsSubscribed()) {
    EncodeReply(Reply::Push({Reply::Bulk("message"), Reply::Bulk("__redis__:invalidate"),
                             message.items.back()}),
                session_.version, bytes);
  }
  if (!bytes.empty()) sink_.Send(std::move(bytes));
}

void ClientConnection::SendHeldMessages() {
  if (held_messages_.empty()) return;
  if (!out_.empty()) sink_.Send(std::exchange(out_, {}));
  for (const Reply& message : std::exchange(held_messages_, {})) Deliver(message);
}

void ClientConnection::SendIfLong() {
  if (out_.size() >= kSendBytes) sink_.Send(std::exchange(out_, {}));
}

void ClientConnection::EncodeStage(const Stage& stage) {
  for (const Stage::Answer& answer : stage.answers()) {
    const bool is_last = &answer == &stage.answers().back();
    if (is_last && std::exchange(may_wait_, false) && BeginWaiting(stage)) return;
    if (is_last) waits_until_.reset();
    if (is_last && (alone_ || !own_commands_.empty())) {
      Encode(answer.spec, Complete(answer), stage.started_at());
      continue;
    }
    if (answer.encoded.empty()) {
      Encode(answer.spec, answer.reply, stage.started_at());
      continue;
    }
    const bool is_error = answer.encoded.front() == '-';
    if (is_error) context_->metrics.RecordError(std::string_view(answer.encoded).substr(1));
    done_.push_back({.spec = answer.spec, .is_error = is_error, .started_at = stage.started_at()});
    if (DropsReply(answer.spec)) continue;
    out_ += answer.encoded;
    SendIfLong();
  }
}

bool ClientConnection::BeginWaiting(const Stage& stage) {
  const Stage::Answer& answer = stage.answers().back();
  const std::optional<WaitingReply> reply = ReadWaitingReply(answer.reply, answer.encoded);
  if (!reply) return false;
  waiting_ = std::make_shared<Waiting>(Waiting{.owner = this,
                                               .shard = context_->feeds->BlockedIn(stage.group()),
                                               .number = reply->number,
                                               .spec = answer.spec,
                                               .started_at = stage.started_at()});
  SetWaiting(true);
  waiting_->shard->Wait(reply->number, [waiting = waiting_, lane = lane_](Reply result) {
    lane->Push([waiting, result = std::move(result)] {
      if (waiting->owner != nullptr) waiting->owner->OnWaitingDone(result);
    });
  });
  if (context_->feeds->is_leaving()) LeaveQueue();
  if (!waits_until_) waits_until_ = EndOfWaiting(now_, reply->timeout_ms);
  if (*waits_until_ == kNever) return true;
  lane_->PushAt(*waits_until_, [weak = std::weak_ptr(waiting_)] {
    const std::shared_ptr<Waiting> waiting = weak.lock();
    if (waiting == nullptr || waiting->owner == nullptr) return;
    waiting->shard->End(waiting->number, WaitingEnd::kTimeout);
  });
  return true;
}

void ClientConnection::OnStageWaits() {
  stage_waits_ = true;
  SetWaiting(true);
  SendHeldMessages();
  if (context_->feeds->is_leaving()) LeaveQueue();
}

void ClientConnection::LeaveQueue() {
  if (waiting_ != nullptr) {
    lane_->PushAt(context_->ports.clock->Now() + kLeaveQueueTimeout,
                  [weak = std::weak_ptr(waiting_)] {
                    const std::shared_ptr<Waiting> waiting = weak.lock();
                    if (waiting == nullptr || waiting->owner == nullptr) return;
                    waiting->owner->Obey(ClientOrder::kClose);
                  });
  }
  Obey(ClientOrder::kStopWaitingWithError);
}

std::size_t ClientConnection::InFlight() const {
  if (!IsWaiting()) return in_flight_;
  return context_->feeds->is_leaving() ? 1 : 0;  // see LeaveQueue
}

void ClientConnection::SetWaiting(bool is_waiting) {
  session_.record->is_waiting.store(is_waiting, std::memory_order_relaxed);
  in_flight_ = is_waiting ? in_flight_ - 1 : in_flight_ + 1;
  is_waiting ? context_->metrics.RemoveInFlight(1) : context_->metrics.AddInFlight(1);
  memory()->SetAwaitsReply(!is_waiting);
  if (is_waiting) sink_.OnNothingOwed();
}

void ClientConnection::OnWaitingDone(const Reply& reply) {
  const bool paused_before = !WantsMore();
  BeginTurn();
  const std::shared_ptr<Waiting> waiting = std::exchange(waiting_, nullptr);
  waiting->owner = nullptr;
  SetWaiting(false);
  if (reply.IsError() && context_->feeds->is_leaving()) return Obey(ClientOrder::kClose);
  if (reply.items.size() == 2 && WhyTurnedAway(reply.items[0])) {  // its slot has moved
    RouteAnew(*waiting->spec, {.encoded = reply.items[1].text});
    return LaunchStage();
  }
  waits_until_.reset();
  Encode(waiting->spec, reply, waiting->started_at);
  TakeBlocked();
  Flush();
  if (paused_before && !closed_ && WantsMore()) sink_.ResumeReading();
}

}  // namespace seshat
