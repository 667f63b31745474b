#include "peer_acceptor.h"

#include <fmt/format.h>

#include <algorithm>
#include <asio/post.hpp>
#include <utility>
#include <vector>

#include "seshat/base/hmac.h"
#include "seshat/base/host_port.h"
#include "seshat/base/try.h"
#include "seshat/ports/turn.h"

namespace seshat {
namespace {

// The one answer to a call: given once, or given up when dropped.
// Threads: owned by its holder.
class ReplyOnce {
 public:
  ReplyOnce(std::shared_ptr<InboundStream> stream, std::uint64_t call_id)
      : stream_(std::move(stream)), call_id_(call_id) {}
  ReplyOnce(ReplyOnce&&) = default;
  ReplyOnce& operator=(ReplyOnce&&) = delete;
  ~ReplyOnce() {
    if (stream_) stream_->Reply(call_id_, std::nullopt);
  }

  void operator()(std::string reply) {
    if (const auto stream = std::exchange(stream_, nullptr)) {
      stream->Reply(call_id_, std::move(reply));
    }
  }

 private:
  std::shared_ptr<InboundStream> stream_;
  std::uint64_t call_id_;
};

// What a node reads that dials with plain text, if this one requires TLS.
std::string PlainTextRefusal() {
  v1::PeerMessage message;
  FillRefusal(Error(ErrorCode::kUnavailable, "it requires TLS"), *message.mutable_refusal());
  std::string bytes;
  EncodePeerMessage(message, bytes);
  return bytes;
}

}  // namespace

InboundStream::InboundStream(std::shared_ptr<TransportContext> context, PeerAcceptor& owner)
    : context_(std::move(context)),
      owner_(owner),
      local_(context_->Local()),
      assembler_(context_->options.payload_bytes_max),
      connection_(std::make_shared<PeerConnection>(context_->io.context(), context_->options,
                                                   context_->clock, *this)),
      replies_(0) {}

void InboundStream::Start(Connection connection) {
  {
    MutexLock lock(mutex_);
    self_ = shared_from_this();
  }
  context_->timers.At(context_->clock.Now() + context_->options.handshake_timeout,
                      [weak = weak_from_this()] {
                        const auto stream = weak.lock();
                        if (stream && !stream->IsOpen()) stream->Close();
                      });
  connection_->Adopt(std::move(connection));
}

void InboundStream::Close() {
  {
    MutexLock lock(mutex_);
    open_ = false;
    closed_ = true;
  }
  connection_->Cancel(Error(ErrorCode::kUnavailable, "closed by this node"));
}

bool InboundStream::IsOpen() {
  MutexLock lock(mutex_);
  return open_;
}

bool InboundStream::MayRead() const {
  // A peer that asks faster than we answer, or does not fetch its answers, waits.
  return calls_unanswered_ < context_->options.calls_in_flight_max &&
         replies_.bytes() <= QueueBytesMax(context_->options, kind_) / 2;
}

bool InboundStream::PrepareWrite() {
  if (handshake_message_) {
    write_message_ = *std::exchange(handshake_message_, std::nullopt);
    return true;
  }
  if (!open_ || reading_ended_) return false;
  // A fresh message: a reused one would keep the largest payload that each of its frames ever held.
  write_message_ = v1::PeerMessage();
  return replies_.NextBatch(context_->options.frame_bytes_max, *write_message_.mutable_frames());
}

InboundStream::Next InboundStream::Advance() {
  Next next;
  if (finished_) return next;
  if (!writing_) next.write = writing_ = PrepareWrite();
  if (read_paused_ && MayRead()) {
    read_paused_ = false;
    next.resume = true;
  }
  // No operation may begin after Finish, hence only when neither side can begin one.
  if (reading_ended_ && !writing_) next.finish = finished_ = true;
  return next;
}

void InboundStream::Begin(Next next) {
  for (;;) {
    if (next.resume) connection_->ResumeReading();
    if (next.finish) connection_->Finish();
    if (!next.write || !connection_->Write(write_message_)) return;
    next = FinishWrite(true);
  }
}

InboundStream::Next InboundStream::FinishWrite(bool ok) {
  MutexLock lock(mutex_);
  writing_ = false;
  if (!ok) {
    open_ = false;
    handshake_message_.reset();
  }
  return Advance();
}

void InboundStream::OnWriteDone(bool ok) {
  Begin(FinishWrite(ok));
  if (!ok) Close();  // for a reader that is paused
}

void InboundStream::OnIdle() {
  Next next;
  {
    MutexLock lock(mutex_);
    if (writing_ || finished_) return;
    next.write = writing_ = true;
    write_message_ = v1::PeerMessage();
  }
  if (sends_beacons_) {
    v1::Beacon& beacon = *write_message_.mutable_beacon();
    const std::shared_ptr<const Neighbors> neighbors = context_->neighbors();
    for (const auto& [node, neighbor] : *neighbors) beacon.add_heard_nodes(node.value());
  }
  Begin(next);
}

bool InboundStream::OnMessage(v1::PeerMessage& message) {
  const Status handled = HandleMessage(message);
  if (!handled) {
    Refuse(handled.error());
    EndReading();
    return false;
  }
  if (phase_ == Phase::kHandedOver) {
    OnDone();  // destroys this
    return true;
  }
  MutexLock lock(mutex_);
  read_paused_ = !MayRead();
  return !read_paused_;
}

void InboundStream::OnReadEnd(const Error& why) {
  if (why.code() == ErrorCode::kCorruption) {
    Refuse(why);
  } else {
    connection_->Cancel(why);  // ends a write under way too
  }
  EndReading();
}

void InboundStream::EndReading() {
  Next next;
  {
    MutexLock lock(mutex_);
    open_ = false;
    reading_ended_ = true;
    read_paused_ = false;
    next = Advance();
  }
  Begin(next);
}

void InboundStream::OnDone() {
  std::shared_ptr<InboundStream> self;
  {
    MutexLock lock(mutex_);
    open_ = false;
    self = std::move(self_);
  }
  owner_.OnStreamEnd(*this);
}

Status InboundStream::HandleMessage(v1::PeerMessage& message) {
  if (phase_ == Phase::kAwaitHello && message.has_hello()) {
    return HandleHello(message.hello());
  }
  if (phase_ == Phase::kAwaitProof && message.has_proof()) {
    return HandleProof(message.proof());
  }
  if (phase_ == Phase::kOpen && message.has_frames()) {
    return HandleFrames(*message.mutable_frames());
  }
  return MakeError(ErrorCode::kCorruption, "a message out of turn");
}

Status InboundStream::HandleHello(const v1::Hello& hello) {
  hello_ = hello;
  SESHAT_TRY(CheckHello(local_, hello_));
  SESHAT_TRY(CheckCertificate());
  SESHAT_TRY(connection_->CheckUser());
  FillChallenge(local_, hello_, UnpredictableBytes(kNonceBytes), challenge_);
  phase_ = Phase::kAwaitProof;
  v1::PeerMessage message;
  *message.mutable_challenge() = challenge_;
  WriteHandshake(std::move(message));
  return {};
}

Status InboundStream::CheckCertificate() const {
  if (!connection_->IsTls()) return {};
  // A relay presents its own certificate.
  const std::string address =
      relay() == kNoNode ? hello_.internal_address() : context_->AddressOf(relay());
  const std::string host = SplitHostPort(address).host;
  if (connection_->connection().HasServerCertificate(host)) return {};
  return MakeError(relay() == kNoNode ? ErrorCode::kPermissionDenied : ErrorCode::kUnavailable,
                   fmt::format("the caller's certificate is not a node's: it has neither the "
                               "extended key usage serverAuth nor the host name \"{}\"",
                               host));
}

Status InboundStream::HandleProof(const v1::Proof& proof) {
  SESHAT_TRY(CheckProof(local_, hello_, challenge_, proof));
  const StreamKind kind = *StreamKindOf(hello_.channel());
  if (kind != StreamKind::kJoin) {
    SESHAT_TRY(context_->policy.Admit(DescribePeer(hello_)));
  } else if (!context_->options.on_join) {
    return MakeError(ErrorCode::kPermissionDenied, "nobody can join at this node");
  }
  if (hello_.relay_to() != 0) return HandOver();
  peer_ = NodeId(hello_.node_id());
  kind_ = kind;
  phase_ = Phase::kOpen;
  {
    MutexLock lock(mutex_);
    if (closed_) return {};
    open_ = true;
    // A peer reserves room for its replies, up to the size of its own queue. The second half is for
    // the small replies that it does not count.
    replies_ = SendQueue(2 * QueueBytesMax(context_->options, kind_));
  }
  number_ = owner_.OnStreamAdmitted(shared_from_this());
  v1::PeerMessage message;
  message.mutable_welcome();
  WriteHandshake(std::move(message));
  sends_beacons_ = kind_ == StreamKind::kControl;
  if (sends_beacons_) {
    const TransportOptions& options = context_->options;
    connection_->SetIdleInterval(std::min(options.beacon_interval, options.keepalive_interval));
  }
  return {};
}

Status InboundStream::HandOver() {
  if (MutexLock lock(mutex_); closed_ || writing_) {
    return MakeError(ErrorCode::kUnavailable, "the stream is closed or stalled");
  }
  SESHAT_TRY(owner_.StartRelay(hello_, connection_));
  phase_ = Phase::kHandedOver;
  return {};
}

void InboundStream::WriteHandshake(v1::PeerMessage message) {
  Next next;
  {
    MutexLock lock(mutex_);
    handshake_message_ = std::move(message);
    next = Advance();
  }
  Begin(next);
}

void InboundStream::Refuse(const Error& why) {
  const bool malformed = why.code() == ErrorCode::kCorruption;
  // That a third node cannot be reached is no fault of the one that asks for a relay.
  const bool is_relay_failure = hello_.relay_to() != 0 && why.code() == ErrorCode::kUnavailable;
  if (!is_relay_failure && why.code() != ErrorCode::kCancelled) {
    (malformed ? context_->protocol_errors : context_->handshakes_refused).Increment();
    context_->Report(LinkEvent::Kind::kRefusedInbound, NodeId(hello_.node_id()), why.message());
  }
  MutexLock lock(mutex_);
  open_ = false;
  v1::PeerMessage message;
  FillRefusal(why, *message.mutable_refusal());
  handshake_message_ = std::move(message);
}

Status InboundStream::HandleFrames(v1::FrameBatch& batch) {
  for (v1::Frame& frame : *batch.mutable_frames()) {
    if (frame.broken() || (frame.call_id() != 0) != CarriesCalls(kind_)) {
      return MakeError(ErrorCode::kCorruption, "a frame that does not belong on its channel");
    }
    SESHAT_TRY_ASSIGN(std::optional<Payload> payload, assembler_.Add(frame));
    if (payload) Deliver(std::move(*payload));
  }
  return {};
}

void InboundStream::Deliver(Payload payload) {
  if (is_superseded_) return Close();
  if (!std::exchange(is_used_, true)) owner_.OnFirstPayload(*this);
  {
    MutexLock lock(mutex_);
    if (!open_) return;
    if (CarriesCalls(kind_)) ++calls_unanswered_;
  }
  switch (kind_) {
    case StreamKind::kControl:
      heard_at_.store(context_->clock.Now(), std::memory_order_relaxed);
      return context_->handler.OnMessage(peer_, Channel::kControl, std::move(payload.bytes));
    case StreamKind::kAppend:
      return context_->handler.OnMessage(peer_, Channel::kAppend, std::move(payload.bytes));
    case StreamKind::kForward:
      return DeliverCall(CallKind::kForward, std::move(payload));
    case StreamKind::kSnapshot:
      return DeliverCall(CallKind::kSnapshot, std::move(payload));
    case StreamKind::kJoin:
      return context_->options.on_join(DescribePeer(hello_), std::move(payload.bytes),
                                       ReplyOnce(shared_from_this(), payload.call_id));
  }
}

void InboundStream::DeliverCall(CallKind kind, Payload payload) {
  context_->handler.OnCall(peer_, kind, std::move(payload.bytes),
                           ReplyOnce(shared_from_this(), payload.call_id));
}

void InboundStream::Reply(std::uint64_t call_id, std::optional<std::string> reply) {
  bool is_large = false;
  {
    MutexLock lock(mutex_);
    --calls_unanswered_;
    if (!open_) return;
    const bool queued = reply && reply->size() <= context_->options.payload_bytes_max &&
                        replies_.Push({.bytes = std::move(*reply), .call_id = call_id});
    if (!queued) replies_.PushAlways({.bytes = {}, .call_id = call_id, .broken = true});
    is_large = replies_.IsWorthAWrite();
  }
  if (is_large) return Flush();
  Turn::Defer(Turn::Step::kOutput, this, [self = shared_from_this()] { self->Flush(); });
}

void InboundStream::Flush() {
  Next next;
  {
    MutexLock lock(mutex_);
    next = Advance();
  }
  Begin(next);
}

PeerAcceptor::PeerAcceptor(std::shared_ptr<TransportContext> context,
                           std::function<void(NodeId)> on_peer_alive)
    : context_(std::move(context)), on_peer_alive_(std::move(on_peer_alive)) {}

Status PeerAcceptor::Listen() {
  const TransportOptions& options = context_->options;
  const auto post_to_transport = [this](Connection connection) {
    ++handshakes_;
    asio::post(context_->io.context(), [this, connection = std::move(connection)]() mutable {
      Adopt(std::move(connection));
    });
  };
  Result<std::unique_ptr<Listener>> listener = Listener::Open(
      {.name = "peer",
       .address = options.listen_address,
       .tls = options.tls,
       .certificate = PeerCertificate::kNode,
       .plain_text_refusal = PlainTextRefusal(),
       .on_connection = post_to_transport,
       .has_room = [this] { return handshakes_ < context_->options.inbound_handshakes_max; }});
  if (!listener) return MakeError(ErrorCode::kIo, "the peer port: " + listener.error().message());
  listener_ = *std::move(listener);
  const std::string& wanted = options.listen_address;
  address_ = fmt::format("{}:{}", wanted.substr(0, wanted.rfind(':')),
                         SplitHostPort(listener_->address()).port);
  live_.Add();
  listener_->Start();
  return {};
}

void PeerAcceptor::Adopt(Connection connection) {
  const auto stream = std::make_shared<InboundStream>(context_, *this);
  in_handshake_.emplace(stream.get(), stream);
  live_.Add();
  stream->Start(std::move(connection));
}

void PeerAcceptor::EndHandshake(const InboundStream& stream) {
  handshakes_ -= in_handshake_.erase(&stream);
}

std::uint64_t PeerAcceptor::OnStreamAdmitted(const std::shared_ptr<InboundStream>& stream) {
  std::shared_ptr<InboundStream> replaced;
  {
    MutexLock lock(mutex_);
    std::shared_ptr<InboundStream>& place =
        admitted_[{stream->peer(), stream->kind(), stream->relay()}];
    replaced = std::exchange(place, stream);
  }
  if (replaced) replaced->Close();
  EndHandshake(*stream);
  if (stream->kind() == StreamKind::kControl) on_peer_alive_(stream->peer());
  return ++admissions_;
}

void PeerAcceptor::OnFirstPayload(const InboundStream& stream) {
  MutexLock lock(mutex_);
  for (const auto& [key, other] : admitted_) {
    if (other->peer() == stream.peer() && other->kind() == stream.kind()) other->YieldTo(stream);
  }
}

Status PeerAcceptor::StartRelay(const v1::Hello& request,
                                std::shared_ptr<PeerConnection> connection) {
  const TransportOptions& options = context_->options;
  const std::shared_ptr<const Neighbors> neighbors = context_->neighbors();
  const auto target = neighbors->find(NodeId(request.relay_to()));
  if (target == neighbors->end()) {
    return MakeError(ErrorCode::kUnavailable,
                     fmt::format("node {} cannot relay to node {}: it has no direct link",
                                 options.node_id.value(), request.relay_to()));
  }
  if (relays_.size() >= options.relayed_streams_max) {
    return MakeError(ErrorCode::kUnavailable, fmt::format("node {} relays {} streams, its limit",
                                                          options.node_id.value(), relays_.size()));
  }
  const auto forget = [this](StreamRelay& ended) {
    std::erase_if(relays_, [&](const auto& relay) { return relay.get() == &ended; });
    context_->relayed_streams.Add(-1);
    live_.Remove();
  };
  live_.Add();
  context_->relayed_streams.Add(1);
  relays_.push_back(
      std::make_unique<StreamRelay>(*context_, request, std::move(connection), forget));
  relays_.back()->Start(target->second.address);
  return {};
}

void PeerAcceptor::OnStreamEnd(InboundStream& stream) {
  std::shared_ptr<InboundStream> forgotten;
  {
    MutexLock lock(mutex_);
    const auto place = admitted_.find({stream.peer(), stream.kind(), stream.relay()});
    if (place != admitted_.end() && place->second.get() == &stream) {
      forgotten = std::move(place->second);
      admitted_.erase(place);
    }
  }
  EndHandshake(stream);
  live_.Remove();
}

void PeerAcceptor::ClosePeer(NodeId peer) {
  std::vector<std::shared_ptr<InboundStream>> streams;
  {
    MutexLock lock(mutex_);
    for (const auto& [key, stream] : admitted_) {
      if (stream->peer() == peer) streams.push_back(stream);
    }
  }
  for (const auto& stream : streams) stream->Close();
  asio::post(context_->io.context(), [this, peer] {
    for (const auto& relay : relays_) {
      if (relay->Involves(peer)) relay->Close();
    }
  });
}

MonotonicTime PeerAcceptor::HeardAt(NodeId peer) {
  MonotonicTime latest;
  const MutexLock lock(mutex_);
  for (const auto& [key, stream] : admitted_) {
    if (stream->peer() == peer) latest = std::max(latest, stream->heard_at());
  }
  return latest;
}

void PeerAcceptor::Stop() {
  listener_.reset();
  asio::post(context_->io.context(), [this] { CloseAll(); });
  live_.WaitForNone();
}

void PeerAcceptor::CloseAll() {
  std::vector<std::shared_ptr<InboundStream>> streams;
  for (const auto& [key, stream] : in_handshake_) streams.push_back(stream);
  {
    MutexLock lock(mutex_);
    for (const auto& [key, stream] : admitted_) streams.push_back(stream);
  }
  for (const auto& stream : streams) stream->Close();
  for (const auto& relay : relays_) relay->Close();
  live_.Remove();
}

}  // namespace seshat
