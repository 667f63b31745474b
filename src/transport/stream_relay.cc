#include "stream_relay.h"

#include <utility>

namespace seshat {

StreamRelay::StreamRelay(TransportContext& context, const v1::Hello& request,
                         std::shared_ptr<PeerConnection> from,
                         std::function<void(StreamRelay&)> on_done)
    : context_(context),
      source_id_(request.node_id()),
      target_id_(request.relay_to()),
      on_done_(std::move(on_done)) {
  source_.connection = std::move(from);
  target_.connection = std::make_shared<PeerConnection>(context.io.context(), context.options,
                                                        context.clock, target_);
}

void StreamRelay::Start(const std::string& target_address) {
  source_.connection->SetHandler(source_);
  // As the source has dialed, so that a relay weakens the TLS mode of neither end.
  target_.connection->Dial(context_.names, target_address,
                           source_.connection->IsTls() ? &context_.tls_io.context() : nullptr);
}

void StreamRelay::Close() {
  if (std::exchange(phase_, Phase::kClosed) == Phase::kClosed) return;
  for (Side* const side : {&source_, &target_}) {
    side->connection->Cancel(Error(ErrorCode::kUnavailable, "the relayed stream has ended"));
    if (std::exchange(side->waiting, std::nullopt)) side->connection->ResumeReading();
  }
}

bool StreamRelay::IsExpectedHello(const v1::PeerMessage& message) const {
  const v1::Hello& hello = message.hello();
  return hello.node_id() == source_id_.value() && hello.to_node_id() == target_id_.value() &&
         hello.relayed_by() == context_.options.node_id.value() && hello.relay_to() == 0;
}

void StreamRelay::Side::OnConnected() {
  if (relay.phase_ != Phase::kDialing || Other().is_writing) return relay.Close();
  relay.phase_ = Phase::kAwaitHello;
  v1::PeerMessage message;
  message.mutable_welcome();
  Other().Write(message);
}

bool StreamRelay::Side::OnMessage(v1::PeerMessage& message) {
  if (relay.phase_ == Phase::kClosed) return true;  // reads on to the end
  if (this == &relay.source_ && relay.phase_ != Phase::kOpen) {
    if (relay.phase_ != Phase::kAwaitHello || !relay.IsExpectedHello(message)) {
      relay.context_.protocol_errors.Increment();
      relay.Close();
      return true;
    }
    relay.phase_ = Phase::kOpen;
  }
  if (Other().is_writing) {
    waiting = std::move(message);
    return false;
  }
  Other().Write(message);
  return true;
}

void StreamRelay::Side::OnReadEnd(const Error& why) {
  if (why.code() == ErrorCode::kCorruption) relay.context_.protocol_errors.Increment();
  has_read_end = true;
  relay.Close();
  FinishIfEnded();
}

void StreamRelay::Side::OnWriteDone(bool ok) {
  is_writing = false;
  if (!ok) relay.Close();
  if (const auto next = std::exchange(Other().waiting, std::nullopt)) {
    Write(*next);
    Other().connection->ResumeReading();
  }
  FinishIfEnded();
}

void StreamRelay::Side::OnIdle() {
  if (!is_writing && relay.phase_ != Phase::kClosed) Write(v1::PeerMessage());
}

void StreamRelay::Side::FinishIfEnded() {
  if (has_read_end && !is_writing && !std::exchange(is_finished, true)) connection->Finish();
}

void StreamRelay::Side::OnDone() {
  if (++relay.sides_done_ == 2) std::exchange(relay.on_done_, nullptr)(relay);
}

}  // namespace seshat
