#include "peer_dialer.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "seshat/base/host_port.h"

namespace seshat {
namespace {

MetricLabels LinkLabels(const TransportContext& context, NodeId peer) {
  return {{"node_id", fmt::to_string(context.options.node_id.value())},
          {"peer", fmt::to_string(peer.value())}};
}

Error PathChanged() {
  return Error(ErrorCode::kUnavailable, "the path to the peer has changed");
}

}  // namespace

PeerDialer::PeerDialer(std::shared_ptr<TransportContext> context, NodeId peer)
    : context_(std::move(context)),
      peer_(peer),
      metrics_{StreamMetrics(*context_, peer, StreamKind::kControl),
               StreamMetrics(*context_, peer, StreamKind::kAppend),
               StreamMetrics(*context_, peer, StreamKind::kForward),
               StreamMetrics(*context_, peer, StreamKind::kSnapshot)},
      connected_(context_->metrics.GetGauge("transport_peer_connected",
                                            "1 while this node can send to the peer",
                                            LinkLabels(*context_, peer))),
      relay_id_(context_->metrics.GetGauge(
          "transport_peer_relay", "The id of the node that relays traffic to the peer, or 0",
          LinkLabels(*context_, peer))),
      last_heard_at_(context_->clock.Now()) {
  UpdateGauges();
}

void PeerDialer::SetAddress(std::string address) {
  MutexLock lock(mutex_);
  if (address == address_) return;
  address_ = std::move(address);
  if (active_ && active_->relay == kNoNode) Drop(active_, PathChanged());
  Drop(direct_, PathChanged());
  last_error_ = "not dialled yet";
  refusal_ = PeerRefusal::kOther;
  direct_failures_ = 0;
  is_refused_ = false;
  DialDirect();
}

void PeerDialer::DialNow() {
  MutexLock lock(mutex_);
  DialDirect();
}

PeerDialer::LinkSlot PeerDialer::Dial(NodeId through, const std::string& address) {
  auto link = std::make_unique<Link>(Link{.relay = through, .dialed_at = context_->clock.Now()});
  for (std::size_t i = 0; i < kLinkStreams; ++i) {
    link->streams.push_back(std::make_shared<OutboundStream>(
        context_, shared_from_this(), peer_, static_cast<StreamKind>(i), metrics_[i]));
    context_->dialed_streams.Add();
    link->streams.back()->Start(address, through);
  }
  return link;
}

void PeerDialer::DialDirect() {
  if (is_closed_ || address_.empty() || direct_ || (active_ && active_->relay == kNoNode)) return;
  direct_ = Dial(kNoNode, address_);
}

void PeerDialer::DialDirectLater(bool permanent) {
  context_->timers.At(context_->clock.Now() + Backoff(direct_failures_++, permanent),
                      [weak = weak_from_this(), attempt = ++direct_attempt_] {
                        const auto dialer = weak.lock();
                        if (!dialer) return;
                        MutexLock lock(dialer->mutex_);
                        if (dialer->direct_attempt_ == attempt) dialer->DialDirect();
                      });
}

void PeerDialer::CheckLinks(const Neighbors& neighbors) {
  Streams held;
  std::vector<LinkEvent> events;
  {
    MutexLock lock(mutex_);
    if (is_closed_) return;
    const MonotonicTime now = context_->clock.Now();
    held.swap(held_);
    for (const auto& stream : draining_) {
      if (stream->IsDrained()) stream->Cancel(PathChanged());
    }
    if (direct_) CheckCandidate(*direct_, now);
    if (relayed_) CheckCandidate(*relayed_, now);
    SeekRelay(neighbors, now);
    events = ChoosePath(now);
  }
  for (const auto& stream : held) stream->Release();
  for (const LinkEvent& event : events) context_->Report(event.kind, peer_, event.detail);
}

void PeerDialer::CheckCandidate(Link& link, MonotonicTime now) {
  if (IsSilent(link.heard_at, now)) link.steady_since = now;
  const Duration timeout = context_->options.handshake_timeout;
  if (link.IsOpen() || now - link.dialed_at < timeout) return;
  const bool is_name_slow =
      link.relay == kNoNode && context_->names.IsWaitingFor(SplitHostPort(address_).host);
  link.streams.front()->Cancel(Error(
      ErrorCode::kUnavailable,
      fmt::format("no {} within {}", is_name_slow ? "answer to the name look-up" : "handshake",
                  std::chrono::duration_cast<std::chrono::milliseconds>(timeout))));
}

void PeerDialer::SeekRelay(const Neighbors& neighbors, MonotonicTime now) {
  if (is_refused_ || !IsSilent(active_ ? active_->heard_at : last_heard_at_, now)) {
    return Drop(relayed_, PathChanged());
  }
  std::vector<NodeId> relays;
  for (const auto& [node, neighbor] : neighbors) {
    const bool is_in_use = active_ && active_->relay == node;
    if (!is_in_use && std::ranges::count(neighbor.heard_nodes, peer_) > 0) relays.push_back(node);
  }
  if (relayed_ && std::ranges::count(relays, relayed_->relay) == 0) Drop(relayed_, PathChanged());
  if (relayed_ || relays.empty() || now < next_relay_at_) return;
  // Both ends of a link prefer the same relay, and different links different ones.
  const std::uint64_t turn = context_->options.node_id.value() + peer_.value() + relay_failures_;
  const NodeId chosen = relays[turn % relays.size()];
  relayed_ = Dial(chosen, neighbors.at(chosen).address);
}

std::vector<LinkEvent> PeerDialer::ChoosePath(MonotonicTime now) {
  const TransportOptions& options = context_->options;
  const auto has_worked_for = [now](const LinkSlot& link, Duration span) {
    return link && link->IsOpen() && now - link->steady_since >= span;
  };
  if (!active_ && direct_ && direct_->IsOpen()) return Activate(direct_);
  if (!active_ || IsSilent(active_->heard_at, now)) {
    // A peer that was only frozen is heard on the active link within this time.
    if (has_worked_for(direct_, options.beacon_interval)) return Activate(direct_);
    if (has_worked_for(relayed_, options.beacon_interval)) return Activate(relayed_);
  } else if (has_worked_for(direct_, options.direct_path_probation)) {
    // What is on the longer path gets time to arrive first, and its calls are answered there.
    for (auto& stream : std::exchange(active_->streams, {})) draining_.push_back(std::move(stream));
    held_ = direct_->streams;
    for (const auto& stream : held_) stream->Hold();
    return Activate(direct_);
  }
  return {};
}

std::vector<LinkEvent> PeerDialer::Activate(LinkSlot& candidate) {
  using enum LinkEvent::Kind;
  const bool was_connected = active_ != nullptr;
  if (std::exchange(has_lost_link_, false)) reconnected_at_ = context_->clock.Now();
  active_.swap(candidate);
  refusal_ = PeerRefusal::kOther;
  // The other candidate goes too: the peer accepts no return to streams that it admitted earlier.
  Drop(direct_, PathChanged());
  Drop(relayed_, PathChanged());
  UpdateGauges();
  direct_failures_ = relay_failures_ = 0;
  if (active_->relay == kNoNode) {
    return {{kConnected, peer_, was_connected ? address_ + ", directly again" : address_}};
  }
  DialDirect();
  return {{was_connected ? kDisconnected : kDialFailed, peer_,
           fmt::format("the link from node {} to node {} at {} is down; using a relay",
                       context_->options.node_id.value(), peer_.value(), address_)},
          {kConnected, peer_, fmt::format("relayed through node {}", active_->relay.value())}};
}

void PeerDialer::Drop(LinkSlot& link, const Error& why) {
  if (!link) return;
  if (link == active_) last_heard_at_ = link->heard_at;
  for (const auto& stream : link->streams) stream->Cancel(why);
  link.reset();
  UpdateGauges();
}

void PeerDialer::UpdateGauges() {
  connected_.Set(active_ ? 1 : 0);
  relay_id_.Set(active_ ? static_cast<double>(active_->relay.value()) : 0);
}

bool PeerDialer::IsSilent(MonotonicTime heard_at, MonotonicTime now) const {
  return now - heard_at > context_->options.beacon_interval * 5 / 2;
}

void PeerDialer::Close() {
  const Error why(ErrorCode::kUnavailable, "closed by this node");
  MutexLock lock(mutex_);
  is_closed_ = true;
  last_error_ = why.message();
  for (LinkSlot* const link : {&active_, &direct_, &relayed_}) Drop(*link, why);
  for (const auto& stream : draining_) stream->Cancel(why);
  held_.clear();
}

bool PeerDialer::Connected() const {
  MutexLock lock(mutex_);
  return active_ != nullptr;
}

std::optional<MonotonicTime> PeerDialer::HeardAt() const {
  const MutexLock lock(mutex_);
  const bool is_new =
      reconnected_at_ != MonotonicTime() &&
      context_->clock.Now() - reconnected_at_ < 5 * context_->options.beacon_interval;
  return active_ && !is_new ? std::optional(active_->heard_at) : std::nullopt;
}

std::optional<PeerLink> PeerDialer::DescribeLink() const {
  PeerLink link;
  Streams streams;
  {
    MutexLock lock(mutex_);
    if (!active_) return std::nullopt;
    link.relay = active_->relay;
    streams = active_->streams;
  }
  for (const auto& stream : streams) link.segments += stream->CountSegments();
  return link;
}

std::optional<Neighbor> PeerDialer::AsNeighbor() const {
  MutexLock lock(mutex_);
  const Link* const link = active_ && active_->relay == kNoNode ? active_.get() : direct_.get();
  if (link == nullptr || !link->heard_nodes || IsSilent(link->heard_at, context_->clock.Now())) {
    return std::nullopt;
  }
  return Neighbor{.address = address_, .heard_nodes = *link->heard_nodes};
}

std::string PeerDialer::LastError() const {
  MutexLock lock(mutex_);
  return active_ ? std::string() : last_error_;
}

std::shared_ptr<OutboundStream> PeerDialer::Open(StreamKind kind) const {
  MutexLock lock(mutex_);
  return active_ ? active_->streams[IndexOf(kind)] : nullptr;
}

void PeerDialer::Send(StreamKind kind, std::string bytes) {
  if (const auto stream = Open(kind)) return stream->Send(std::move(bytes));
  metrics_[IndexOf(kind)].messages_dropped.Increment();
  metrics_[IndexOf(kind)].bytes_dropped.Increment(static_cast<double>(bytes.size()));
}

void PeerDialer::Call(StreamKind kind, std::string request, MonotonicTime deadline,
                      OutboundStream::Done done) {
  const auto stream = Open(kind);
  Status queued =
      stream ? stream->Call(request, deadline, done)
             : Status(MakeError(ErrorCode::kUnavailable, fmt::format("node {} is not connected: {}",
                                                                     peer_.value(), LastError())));
  if (queued) return;
  // The promise is a transport thread: a caller may hold its own locks here.
  context_->timers.Post([refused = std::move(done), why = std::move(queued).error()]() mutable {
    refused(std::unexpected(std::move(why)));
  });
}

PeerDialer::LinkSlot* PeerDialer::FindLink(const OutboundStream& stream) {
  const auto is_it = [&](const auto& own) { return own.get() == &stream; };
  for (LinkSlot* const link : {&active_, &direct_, &relayed_}) {
    if (*link && std::ranges::any_of((*link)->streams, is_it)) return link;
  }
  return nullptr;
}

void PeerDialer::OnStreamOpen(OutboundStream& stream) {
  std::vector<LinkEvent> events;
  {
    MutexLock lock(mutex_);
    LinkSlot* const slot = FindLink(stream);
    if (slot == nullptr) return;
    Link& link = **slot;
    if (++link.streams_open < kLinkStreams) return;
    link.heard_at = link.steady_since = context_->clock.Now();
    if (link.relay != kNoNode) return DialDirect();  // the peer may just have started
    is_refused_ = false;
    if (active_) return;
    events = Activate(direct_);
  }
  for (const LinkEvent& event : events) context_->Report(event.kind, peer_, event.detail);
}

void PeerDialer::OnBeacon(OutboundStream& stream, const v1::Beacon& beacon) {
  MutexLock lock(mutex_);
  LinkSlot* const slot = FindLink(stream);
  if (slot == nullptr) return;
  (*slot)->heard_at = context_->clock.Now();
  std::vector<NodeId>& nodes = (*slot)->heard_nodes.emplace();
  for (const std::uint64_t node : beacon.heard_nodes()) nodes.emplace_back(node);
}

void PeerDialer::OnStreamEnd(OutboundStream& stream, const Error& why) {
  const TransportOptions& options = context_->options;
  const MonotonicTime now = context_->clock.Now();
  const bool is_permanent = why.code() == ErrorCode::kPermissionDenied;
  LinkEvent::Kind kind = LinkEvent::Kind::kDialFailed;
  std::string detail;
  {
    MutexLock lock(mutex_);
    std::erase_if(draining_, [&](const auto& own) { return own.get() == &stream; });
    LinkSlot* const slot = FindLink(stream);
    if (slot == nullptr) return;
    const Link& link = **slot;
    if (slot == &active_) kind = LinkEvent::Kind::kDisconnected;
    if (slot == &relayed_) kind = LinkEvent::Kind::kRelayFailed;
    has_lost_link_ = has_lost_link_ || slot == &active_;
    if (link.relay == kNoNode) {
      detail = fmt::format("{}: {}", address_, why.message());
      const bool has_timed_out =
          now - link.dialed_at >= std::min(options.handshake_timeout, options.keepalive_timeout);
      is_refused_ = link.streams_open == 0 && stream.WasEstablished() && !has_timed_out;
      DialDirectLater(is_permanent);
    } else {
      detail = fmt::format("through node {}: {}", link.relay.value(), why.message());
      next_relay_at_ = now + Backoff(relay_failures_++, is_permanent);
    }
    if (slot != &relayed_) last_error_ = detail;
    if (slot != &relayed_ && !active_) refusal_ = stream.refusal();
    Drop(*slot, why);
  }
  context_->Report(kind, peer_, std::move(detail));
}

Duration PeerDialer::Backoff(std::uint32_t failures, bool permanent) const {
  const TransportOptions& options = context_->options;
  Duration span = options.backoff_max;
  constexpr std::uint32_t kDoublingsMax = 20;
  if (!permanent && failures < kDoublingsMax) {
    span = std::min(span, options.backoff_min * (std::int64_t{1} << failures));
  }
  // Between half and all of it, so that nodes which lost the same peer do not return in step.
  const auto half = static_cast<std::uint64_t>(span.count()) / 2;
  return Duration(static_cast<std::int64_t>(half + context_->rng.Next() % (half + 1)));
}

JoinCall::JoinCall(std::string request, OutboundStream::Done done)
    : request_(std::move(request)), done_(std::move(done)) {}

std::shared_ptr<JoinCall> JoinCall::Make(const std::shared_ptr<TransportContext>& context,
                                         std::string request, OutboundStream::Done done) {
  const std::shared_ptr<JoinCall> call(new JoinCall(std::move(request), std::move(done)));
  MutexLock lock(call->mutex_);
  call->stream_ =
      std::make_shared<OutboundStream>(context, call, kNoNode, StreamKind::kJoin,
                                       StreamMetrics(*context, kNoNode, StreamKind::kJoin));
  return call;
}

std::shared_ptr<OutboundStream> JoinCall::Stream() {
  MutexLock lock(mutex_);
  return stream_;
}

void JoinCall::Start(const std::string& address) {
  Stream()->Start(address);
}

void JoinCall::Cancel(const Error& why) {
  if (const auto stream = Stream()) stream->Cancel(why);
}

void JoinCall::Refuse(const Error& why) {
  std::optional<OutboundStream::Done> done;
  std::shared_ptr<OutboundStream> ended;
  {
    MutexLock lock(mutex_);
    done = std::exchange(done_, std::nullopt);
    ended.swap(stream_);
  }
  if (done) (*done)(std::unexpected(why));
}

void JoinCall::OnStreamOpen(OutboundStream& stream) {
  std::optional<OutboundStream::Done> done;
  {
    MutexLock lock(mutex_);
    done = std::exchange(done_, std::nullopt);
  }
  // One question, one answer: then the stream has no more to do.
  OutboundStream::Done ending = [weak = weak_from_this(),
                                 done = *std::move(done)](Result<std::string> answer) mutable {
    done(std::move(answer));
    if (const auto call = weak.lock()) {
      call->Cancel(Error(ErrorCode::kUnavailable, "the question is answered"));
    }
  };
  if (Status asked = stream.Call(request_, kNever, ending); !asked) {
    ending(std::unexpected(asked.error()));
  }
}

void JoinCall::OnStreamEnd(OutboundStream& stream, const Error& why) {
  refusal_ = stream.refusal();
  Refuse(why);
}

}  // namespace seshat
