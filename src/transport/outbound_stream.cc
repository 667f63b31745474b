#include "outbound_stream.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "segment_counts.h"
#include "seshat/base/hmac.h"
#include "seshat/base/try.h"
#include "seshat/net/tls_context.h"
#include "seshat/ports/turn.h"

namespace seshat {

OutboundStream::OutboundStream(std::shared_ptr<TransportContext> context,
                               std::shared_ptr<OutboundStreamOwner> owner, NodeId peer,
                               StreamKind kind, StreamMetrics metrics)
    : context_(std::move(context)),
      owner_(std::move(owner)),
      peer_(peer),
      kind_(kind),
      metrics_(metrics),
      connection_(std::make_shared<PeerConnection>(context_->io.context(), context_->options,
                                                   context_->clock, *this)),
      local_(context_->Local()),
      assembler_(context_->options.payload_bytes_max),
      queue_(QueueBytesMax(context_->options, kind)) {}

void OutboundStream::Start(const std::string& address, NodeId relay) {
  {
    MutexLock lock(mutex_);
    self_ = shared_from_this();
  }
  PrepareHello(relay == kNoNode ? peer_ : relay);
  if (relay != kNoNode) hello_.set_relay_to(peer_.value());
  const std::shared_ptr<const TlsContext>& tls = context_->options.tls;
  connection_->Dial(context_->names, address,
                    tls && tls->DialsWithTls() ? &context_->tls_io.context() : nullptr);
}

void OutboundStream::PrepareHello(NodeId to) {
  phase_ = Phase::kAwaitChallenge;
  hello_.Clear();
  FillHello(local_, to, UnpredictableBytes(kNonceBytes), hello_);
  hello_.set_channel(WireChannel(kind_));
}

void OutboundStream::OnConnected() {
  WriteHello();
}

void OutboundStream::WriteHello() {
  v1::PeerMessage message;
  *message.mutable_hello() = hello_;
  WriteHandshake(std::move(message));
}

void OutboundStream::Cancel(Error why) {
  {
    MutexLock lock(mutex_);
    open_ = false;
    if (!why_ended_) why_ended_ = why;
  }
  connection_->Cancel(std::move(why));
}

void OutboundStream::Hold() {
  MutexLock lock(mutex_);
  held_ = true;
}

void OutboundStream::Release() {
  {
    MutexLock lock(mutex_);
    held_ = false;
  }
  Flush();
}

bool OutboundStream::IsDrained() {
  MutexLock lock(mutex_);
  return calls_.empty() && queue_.bytes() == 0 && !writing_;
}

SegmentCounts OutboundStream::CountSegments() {
  MutexLock lock(mutex_);  // keeps the socket open
  return open_ ? ReadSegmentCounts(connection_->descriptor()) : SegmentCounts();
}

void OutboundStream::Send(std::string bytes) {
  const std::size_t size = bytes.size();
  bool queued = false;
  bool is_large = false;
  {
    MutexLock lock(mutex_);
    queued = open_ && size <= context_->options.payload_bytes_max &&
             queue_.Push({.bytes = std::move(bytes)});
    is_large = queue_.IsWorthAWrite();
  }
  if (queued) return is_large ? Flush() : FlushAfterTurn();
  metrics_.messages_dropped.Increment();
  metrics_.bytes_dropped.Increment(static_cast<double>(size));
}

Status OutboundStream::Call(std::string& request, MonotonicTime deadline, Done& done) {
  const TransportOptions& options = context_->options;
  if (request.size() > options.payload_bytes_max) {
    return MakeError(ErrorCode::kResourceExhausted,
                     fmt::format("a request over {} bytes", options.payload_bytes_max));
  }
  bool is_large = false;
  {
    MutexLock lock(mutex_);
    if (!open_) {
      return MakeError(ErrorCode::kUnavailable,
                       fmt::format("node {} is not connected", peer_.value()));
    }
    if (calls_.size() >= options.calls_in_flight_max) {
      return MakeError(
          ErrorCode::kResourceExhausted,
          fmt::format("{} requests to node {} are in flight", calls_.size(), peer_.value()));
    }
    const std::uint64_t call_id = next_call_id_;
    if (!queue_.Push({.bytes = std::move(request), .call_id = call_id})) {
      return MakeError(
          ErrorCode::kResourceExhausted,
          fmt::format("{} bytes are waiting for node {}", queue_.bytes(), peer_.value()));
    }
    ++next_call_id_;
    calls_.emplace(call_id, PendingCall{.done = std::move(done), .deadline = deadline});
    ScheduleExpiry(deadline);
    is_large = queue_.IsWorthAWrite();
  }
  is_large ? Flush() : FlushAfterTurn();
  return {};
}

void OutboundStream::FlushAfterTurn() {
  Turn::Defer(Turn::Step::kOutput, this, [self = shared_from_this()] { self->Flush(); });
}

void OutboundStream::Flush() {
  if (MutexLock lock(mutex_); !ClaimWriter()) return;
  Write();
}

bool OutboundStream::ClaimWriter() {
  metrics_.queue_bytes.Set(static_cast<double>(queue_.bytes()));
  if (writing_) return false;
  writing_ = PrepareWrite();
  return writing_;
}

bool OutboundStream::PrepareWrite() {
  if (reading_ended_) return false;
  if (handshake_message_) {
    write_message_ = *std::exchange(handshake_message_, std::nullopt);
    return true;
  }
  if (!open_ || held_) return false;
  const std::size_t before = queue_.bytes();
  // A fresh message: a reused one would keep the largest payload that each of its frames ever held.
  write_message_ = v1::PeerMessage();
  const bool any =
      queue_.NextBatch(context_->options.frame_bytes_max, *write_message_.mutable_frames());
  metrics_.bytes_sent.Increment(static_cast<double>(before - queue_.bytes()));
  metrics_.queue_bytes.Set(static_cast<double>(queue_.bytes()));
  return any;
}

void OutboundStream::Write() {
  while (connection_->Write(write_message_)) {
    if (!FinishWrite(true)) return;
  }
}

void OutboundStream::OnWriteDone(bool ok) {
  if (FinishWrite(ok)) Write();
}

bool OutboundStream::FinishWrite(bool ok) {
  bool finish = false;
  {
    MutexLock lock(mutex_);
    writing_ = ok && PrepareWrite();
    if (writing_) return true;
    finish = reading_ended_;
  }
  if (finish) connection_->Finish();
  return false;
}

void OutboundStream::OnIdle() {
  {
    MutexLock lock(mutex_);
    if (writing_ || reading_ended_) return;
    writing_ = true;
    write_message_ = v1::PeerMessage();
  }
  Write();
}

bool OutboundStream::OnMessage(v1::PeerMessage& message) {
  const Status handled = HandleMessage(message);
  if (!handled) OnReadEnd(handled.error());
  return handled.has_value();
}

void OutboundStream::OnReadEnd(const Error& why) {
  bool finish = false;
  {
    MutexLock lock(mutex_);
    open_ = false;
    if (std::exchange(reading_ended_, true)) return;
    if (!why_ended_) why_ended_ = why;
    finish = !writing_;
  }
  if (why.code() == ErrorCode::kCorruption) context_->protocol_errors.Increment();
  // Payloads are written from any thread: a write under way is broken off, and then finishes.
  connection_->Cancel(why);
  if (finish) connection_->Finish();
}

Status OutboundStream::HandleMessage(v1::PeerMessage& message) {
  if (message.has_refusal()) {
    refusal_ = RefusalKindOf(message.refusal());
    return std::unexpected(ErrorOf(message.refusal()));
  }
  if (phase_ == Phase::kAwaitChallenge && message.has_challenge()) {
    return HandleChallenge(message.challenge());
  }
  if (phase_ == Phase::kAwaitWelcome && message.has_welcome()) return HandleWelcome();
  if (phase_ == Phase::kOpen && message.has_beacon() && kind_ == StreamKind::kControl) {
    owner_->OnBeacon(*this, message.beacon());
    return {};
  }
  if (phase_ == Phase::kOpen && message.has_frames() && CarriesCalls(kind_)) {
    return HandleFrames(*message.mutable_frames());
  }
  return MakeError(ErrorCode::kCorruption, "a message out of turn");
}

Status OutboundStream::HandleChallenge(const v1::Challenge& challenge) {
  SESHAT_TRY(CheckChallenge(local_, hello_, challenge));
  SESHAT_TRY(connection_->CheckUser());
  // Whoever is asked to let this node in is a stranger still.
  if (kind_ != StreamKind::kJoin) SESHAT_TRY(context_->policy.Admit(DescribePeer(challenge)));
  phase_ = Phase::kAwaitWelcome;
  v1::PeerMessage message;
  FillProof(local_, hello_, challenge, *message.mutable_proof());
  WriteHandshake(std::move(message));
  return {};
}

Status OutboundStream::HandleWelcome() {
  if (hello_.relay_to() != 0) {  // the relay has connected us to the peer
    const std::uint64_t relay = hello_.to_node_id();
    PrepareHello(peer_);
    hello_.set_relayed_by(relay);
    WriteHello();
    return {};
  }
  phase_ = Phase::kOpen;
  {
    MutexLock lock(mutex_);
    if (why_ended_) return std::unexpected(*why_ended_);
    open_ = true;
  }
  owner_->OnStreamOpen(*this);
  return {};
}

void OutboundStream::WriteHandshake(v1::PeerMessage message) {
  {
    MutexLock lock(mutex_);
    handshake_message_ = std::move(message);
  }
  Flush();
}

Status OutboundStream::HandleFrames(v1::FrameBatch& batch) {
  for (v1::Frame& frame : *batch.mutable_frames()) {
    SESHAT_TRY_ASSIGN(std::optional<Payload> reply, assembler_.Add(frame));
    if (reply) FinishCall(std::move(*reply));
  }
  return {};
}

void OutboundStream::FinishCall(Payload reply) {
  PendingCall call;
  {
    MutexLock lock(mutex_);
    const auto place = calls_.find(reply.call_id);
    if (place == calls_.end()) return;  // it expired meanwhile
    call = std::move(place->second);
    calls_.erase(place);
  }
  if (reply.broken) {
    call.done(MakeError(ErrorCode::kOutcomeUnknown,
                        fmt::format("node {} gave up the request", peer_.value())));
  } else {
    call.done(std::move(reply.bytes));
  }
}

void OutboundStream::ScheduleExpiry(MonotonicTime when) {
  if (when >= next_expiry_) return;
  next_expiry_ = when;
  context_->timers.At(when, [weak = weak_from_this(), when] {
    if (const auto stream = weak.lock()) stream->ExpireCalls(when);
  });
}

void OutboundStream::ExpireCalls(MonotonicTime scheduled_for) {
  // Each run looks at all calls while it holds the lock.
  constexpr Duration kIntervalMin = std::chrono::milliseconds(5);
  std::vector<std::pair<Done, bool>> expired;
  {
    MutexLock lock(mutex_);
    if (scheduled_for != next_expiry_) return;  // an earlier timer has replaced this one
    next_expiry_ = kNever;
    const MonotonicTime now = context_->clock.Now();
    MonotonicTime earliest = kNever;
    for (auto place = calls_.begin(); place != calls_.end();) {
      auto& [call_id, call] = *place;
      if (call.deadline > now) {
        earliest = std::min(earliest, call.deadline);
        ++place;
      } else {
        expired.emplace_back(std::move(call.done), queue_.Cancel(call_id));
        place = calls_.erase(place);
      }
    }
    ScheduleExpiry(std::max(earliest, now + kIntervalMin));
  }
  for (auto& [done, never_left] : expired) {
    done(
        MakeError(never_left ? ErrorCode::kUnavailable : ErrorCode::kOutcomeUnknown,
                  fmt::format("the deadline passed {} node {}",
                              never_left ? "before the request left for" : "without an answer from",
                              peer_.value())));
  }
}

void OutboundStream::OnDone() {
  struct EndedCall {
    PendingCall call;
    bool never_left = false;
  };
  const std::shared_ptr<TransportContext> context = context_;
  std::shared_ptr<OutboundStream> self;
  std::vector<EndedCall> ended;
  Error why(ErrorCode::kUnavailable, "");
  {
    MutexLock lock(mutex_);
    self = std::move(self_);
    open_ = false;
    why = *why_ended_;
    for (auto& [call_id, call] : calls_) {
      // Even one piece still here means that the peer never saw the whole request.
      ended.push_back({.call = std::move(call), .never_left = queue_.Contains(call_id)});
    }
    calls_.clear();
  }
  metrics_.queue_bytes.Set(0);
  owner_->OnStreamEnd(*this, why);
  for (EndedCall& each : ended) {
    each.call.done(
        MakeError(each.never_left ? ErrorCode::kUnavailable : ErrorCode::kOutcomeUnknown,
                  fmt::format("the stream to node {} broke: {}", peer_.value(), why.message())));
  }
  ended.clear();
  self.reset();
  context->dialed_streams.Remove();
}

}  // namespace seshat
