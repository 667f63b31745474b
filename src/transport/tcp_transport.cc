#include "seshat/transport/tcp_transport.h"

#include <fmt/format.h>

#include <map>
#include <utility>

#include "peer_acceptor.h"
#include "peer_dialer.h"
#include "seshat/base/try.h"
#include "transport_context.h"

namespace seshat {
namespace {

constexpr std::size_t kFrameBytesMin = 4096;
constexpr std::size_t kFrameBytesMax = std::size_t{16} << 20;

std::unexpected<Error> Invalid(std::string why) {
  return MakeError(ErrorCode::kInvalidArgument, "transport: " + std::move(why));
}

Status CheckOptions(const TransportOptions& options, const PeerIdentity& identity) {
  if (options.node_id == kNoNode) return Invalid("node id 0");
  if (identity.store_id.empty()) return Invalid("an empty store id");
  if (options.listen_address.rfind(':') == std::string::npos) {
    return Invalid(fmt::format("listen address \"{}\" is not host:port", options.listen_address));
  }
  if (options.frame_bytes_max < kFrameBytesMin || options.frame_bytes_max > kFrameBytesMax) {
    return Invalid(fmt::format("frame limit {} is not within {} and {}", options.frame_bytes_max,
                               kFrameBytesMin, kFrameBytesMax));
  }
  for (const StreamKind kind :
       {StreamKind::kControl, StreamKind::kAppend, StreamKind::kForward, StreamKind::kSnapshot}) {
    if (QueueBytesMax(options, kind) < options.frame_bytes_max) {
      return Invalid(fmt::format("a {} queue of {} bytes has no room for one frame of {}",
                                 ToString(kind), QueueBytesMax(options, kind),
                                 options.frame_bytes_max));
    }
  }
  if (options.calls_in_flight_max == 0 || options.inbound_handshakes_max == 0) {
    return Invalid("a limit of 0 calls or handshakes");
  }
  if (options.backoff_min <= Duration(0) || options.backoff_max < options.backoff_min) {
    return Invalid("back-off must be over 0, and its maximum not under its minimum");
  }
  if (options.handshake_timeout <= Duration(0) || options.keepalive_interval <= Duration(0) ||
      options.keepalive_timeout <= Duration(0) || options.beacon_interval <= Duration(0)) {
    return Invalid("a timeout that is not over 0");
  }
  return {};
}

}  // namespace

// Keeps Asio out of the public header.
struct TcpTransport::State {
  explicit State(std::shared_ptr<TransportContext> shared)
      : context(std::move(shared)), acceptor(context, [this](NodeId peer) { OnAlive(peer); }) {}

  // Null when there is none.
  std::shared_ptr<PeerDialer> Find(NodeId peer) const {
    MutexLock lock(mutex);
    const auto place = peers.find(peer);
    return place == peers.end() ? nullptr : place->second;
  }

  // Whoever reaches us can be reached: no need to sit out the back-off.
  void OnAlive(NodeId peer) const {
    if (const auto dialer = Find(peer)) dialer->DialNow();
  }

  // Repeats itself on the timer thread, twice in a beacon interval.
  void CheckLinks() const {
    std::map<NodeId, std::shared_ptr<PeerDialer>> dialers;
    {
      MutexLock lock(mutex);
      dialers = peers;
    }
    const auto neighbors = std::make_shared<Neighbors>();
    for (const auto& [peer, dialer] : dialers) {
      if (auto neighbor = dialer->AsNeighbor()) neighbors->emplace(peer, *std::move(neighbor));
    }
    context->SetNeighbors(neighbors);
    for (const auto& [peer, dialer] : dialers) dialer->CheckLinks(*neighbors);
    context->timers.At(context->clock.Now() + context->options.beacon_interval / 2,
                       [this] { CheckLinks(); });
  }

  const std::shared_ptr<TransportContext> context;
  PeerAcceptor acceptor;

  mutable Mutex mutex;
  bool stopped SESHAT_GUARDED_BY(mutex) = false;
  std::map<NodeId, std::shared_ptr<PeerDialer>> peers SESHAT_GUARDED_BY(mutex);
  std::shared_ptr<JoinCall> join SESHAT_GUARDED_BY(mutex);
};

void TcpTransport::SetPeer(NodeId peer, std::string address) {
  if (peer == state_->context->options.node_id || peer == kNoNode) return;
  std::shared_ptr<PeerDialer> dialer;
  {
    MutexLock lock(state_->mutex);
    if (state_->stopped) return;
    std::shared_ptr<PeerDialer>& place = state_->peers[peer];
    if (!place) place = std::make_shared<PeerDialer>(state_->context, peer);
    dialer = place;
  }
  state_->context->SetAddress(peer, address);
  dialer->SetAddress(std::move(address));
}

void TcpTransport::RemovePeer(NodeId peer) {
  std::shared_ptr<PeerDialer> removed;
  {
    MutexLock lock(state_->mutex);
    const auto place = state_->peers.find(peer);
    if (place != state_->peers.end()) {
      removed = std::move(place->second);
      state_->peers.erase(place);
    }
  }
  state_->context->SetAddress(peer, "");
  if (removed) removed->Close();
  state_->acceptor.ClosePeer(peer);
}

void TcpTransport::AskToJoin(const std::string& address, std::string request,
                             MonotonicTime deadline,
                             UniqueFunction<void(Result<std::string>)> done) {
  const auto call = JoinCall::Make(state_->context, std::move(request), std::move(done));
  std::shared_ptr<JoinCall> given_up;
  bool is_stopped = false;
  {
    MutexLock lock(state_->mutex);
    is_stopped = state_->stopped;
    if (!is_stopped) given_up = std::exchange(state_->join, call);
    if (!is_stopped) state_->context->dialed_streams.Add();  // Stop waits for it from here on
  }
  if (given_up) given_up->Cancel(Error(ErrorCode::kUnavailable, "given up for another question"));
  if (is_stopped) return call->Refuse(Error(ErrorCode::kUnavailable, "this node is stopping"));
  state_->context->timers.At(deadline, [weak = std::weak_ptr(call)] {
    if (const auto late = weak.lock()) {
      late->Cancel(Error(ErrorCode::kUnavailable, "no answer in time"));
    }
  });
  call->Start(address);
}

void TcpTransport::Stop() {
  std::map<NodeId, std::shared_ptr<PeerDialer>> peers;
  std::shared_ptr<JoinCall> join;
  {
    MutexLock lock(state_->mutex);
    if (std::exchange(state_->stopped, true)) return;
    peers.swap(state_->peers);
    join.swap(state_->join);
  }
  if (join) join->Cancel(Error(ErrorCode::kUnavailable, "this node is stopping"));
  for (const auto& [peer, dialer] : peers) dialer->Close();
  state_->context->timers.Stop();
  state_->context->dialed_streams.WaitForNone();
  state_->acceptor.Stop();
  state_->context->tls_io.Stop();
  state_->context->io.Stop();
}

Result<std::unique_ptr<TcpTransport>> TcpTransport::Start(TransportOptions options,
                                                          PeerIdentity identity,
                                                          PeerHandler& handler,
                                                          HandshakePolicy& policy, Clock& clock,
                                                          Rng& rng, Metrics& metrics) {
  SESHAT_TRY(CheckOptions(options, identity));
  auto state = std::make_unique<State>(std::make_shared<TransportContext>(
      std::move(options), std::move(identity), handler, policy, clock, rng, metrics));
  SESHAT_TRY(state->acceptor.Listen());
  state->CheckLinks();
  return std::unique_ptr<TcpTransport>(new TcpTransport(std::move(state)));
}

TcpTransport::TcpTransport(std::unique_ptr<State> state) : state_(std::move(state)) {}

TcpTransport::~TcpTransport() {
  Stop();
}

void TcpTransport::SetIdentity(PeerIdentity identity) {
  state_->context->SetIdentity(std::move(identity));
}

bool TcpTransport::Connected(NodeId peer) const {
  const auto dialer = state_->Find(peer);
  return dialer && dialer->Connected();
}

bool TcpTransport::Hears(NodeId node) const {
  const auto dialer = state_->Find(node);
  const std::optional<MonotonicTime> beacon_at = dialer ? dialer->HeardAt() : std::nullopt;
  if (!beacon_at) return false;
  const TransportContext& context = *state_->context;
  const Duration silence =
      context.clock.Now() - std::max(*beacon_at, state_->acceptor.HeardAt(node));
  return silence < context.options.beacon_interval * 5 / 4;
}

std::optional<PeerLink> TcpTransport::LinkTo(NodeId peer) const {
  const auto dialer = state_->Find(peer);
  return dialer ? dialer->DescribeLink() : std::nullopt;
}

std::string TcpTransport::LastError(NodeId peer) const {
  const auto dialer = state_->Find(peer);
  return dialer ? dialer->LastError() : std::string("not a peer of this node");
}

PeerRefusal TcpTransport::LastRefusal(NodeId peer) const {
  const auto dialer = state_->Find(peer);
  return dialer ? dialer->refusal() : PeerRefusal::kOther;
}

PeerRefusal TcpTransport::JoinRefusal() const {
  MutexLock lock(state_->mutex);
  return state_->join ? state_->join->refusal() : PeerRefusal::kOther;
}

const std::string& TcpTransport::ListenAddress() const {
  return state_->acceptor.address();
}

void TcpTransport::Send(NodeId to, Channel channel, std::string payload) {
  if (const auto dialer = state_->Find(to)) dialer->Send(StreamKindOf(channel), std::move(payload));
}

void TcpTransport::Call(NodeId to, CallKind kind, std::string request, MonotonicTime deadline,
                        UniqueFunction<void(Result<std::string>)> done) {
  if (const auto dialer = state_->Find(to)) {
    return dialer->Call(StreamKindOf(kind), std::move(request), deadline, std::move(done));
  }
  state_->context->timers.Post([to, refused = std::move(done)]() mutable {
    refused(MakeError(ErrorCode::kUnavailable,
                      fmt::format("node {} is not a peer of this node", to.value())));
  });
}

}  // namespace seshat
