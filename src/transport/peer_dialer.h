// The two owners of outbound streams: PeerDialer for a peer, and JoinCall for a node of which only
// the address is known.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "outbound_stream.h"
#include "transport_context.h"

namespace seshat {

// Keeps a link to the peer up, directly or through a relay. A link is one stream of each kind: when
// one ends, all are ended.
//
// One link is active. Unless that is direct, a direct candidate is dialed, with back-off. While it
// is silent or missing, so is a candidate through a neighbor that hears the peer. A candidate takes
// over only once it works, so a peer that is silent on all paths keeps its link. Threads:
// thread-safe.
class PeerDialer final : public OutboundStreamOwner,
                         public std::enable_shared_from_this<PeerDialer> {
 public:
  PeerDialer(std::shared_ptr<TransportContext> context, NodeId peer);

  // If the address is new, ends the direct link and dials. A relayed link stays meanwhile.
  void SetAddress(std::string address);
  // Skips the back-off of the direct link. For when there is news that the peer is alive.
  void DialNow();
  // Times out handshakes and chooses the path. To be called periodically.
  void CheckLinks(const Neighbors& neighbors);
  // Ends all links and dials no more.
  void Close();

  bool Connected() const;
  // When the last beacon arrived. Nothing while no link is active, and for a moment after a link
  // has come back: the peer may be a new process, which its old clients' shards have yet to learn.
  std::optional<MonotonicTime> HeardAt() const;
  // Nothing while no link is active.
  std::optional<PeerLink> DescribeLink() const;
  std::optional<Neighbor> AsNeighbor() const;
  std::string LastError() const;
  PeerRefusal refusal() const { return refusal_; }

  void Send(StreamKind kind, std::string bytes);
  void Call(StreamKind kind, std::string request, MonotonicTime deadline,
            OutboundStream::Done done);

  void OnStreamOpen(OutboundStream& stream) override;
  void OnBeacon(OutboundStream& stream, const v1::Beacon& beacon) override;
  void OnStreamEnd(OutboundStream& stream, const Error& why) override;

 private:
  using Streams = std::vector<std::shared_ptr<OutboundStream>>;
  struct Link {
    bool IsOpen() const { return streams_open == kLinkStreams; }

    NodeId relay = kNoNode;
    Streams streams = {};  // by kind
    std::size_t streams_open = 0;
    MonotonicTime dialed_at = {};
    MonotonicTime heard_at = {};
    MonotonicTime steady_since = {};                      // open and not silent
    std::optional<std::vector<NodeId>> heard_nodes = {};  // of the last beacon
  };
  using LinkSlot = std::unique_ptr<Link>;

  LinkSlot Dial(NodeId through, const std::string& address) SESHAT_REQUIRES(mutex_);
  void DialDirect() SESHAT_REQUIRES(mutex_);
  void DialDirectLater(bool permanent) SESHAT_REQUIRES(mutex_);
  void CheckCandidate(Link& link, MonotonicTime now) SESHAT_REQUIRES(mutex_);
  // Dials or drops the relayed candidate.
  void SeekRelay(const Neighbors& neighbors, MonotonicTime now) SESHAT_REQUIRES(mutex_);
  // Lets a candidate take over if it is time to. Returns what is to be reported.
  std::vector<LinkEvent> ChoosePath(MonotonicTime now) SESHAT_REQUIRES(mutex_);
  std::vector<LinkEvent> Activate(LinkSlot& candidate) SESHAT_REQUIRES(mutex_);
  void Drop(LinkSlot& link, const Error& why) SESHAT_REQUIRES(mutex_);
  void UpdateGauges() SESHAT_REQUIRES(mutex_);
  // Null if the stream's link is already given up.
  LinkSlot* FindLink(const OutboundStream& stream) SESHAT_REQUIRES(mutex_);
  bool IsSilent(MonotonicTime heard_at, MonotonicTime now) const;
  Duration Backoff(std::uint32_t failures, bool permanent) const;
  // Null when no link is active.
  std::shared_ptr<OutboundStream> Open(StreamKind kind) const;

  const std::shared_ptr<TransportContext> context_;
  const NodeId peer_;
  const std::array<StreamMetrics, kLinkStreams> metrics_;
  Gauge& connected_;
  Gauge& relay_id_;
  std::atomic<PeerRefusal> refusal_{PeerRefusal::kOther};  // of `last_error_`

  mutable Mutex mutex_;
  std::string address_ SESHAT_GUARDED_BY(mutex_);
  bool is_closed_ SESHAT_GUARDED_BY(mutex_) = false;
  std::string last_error_ SESHAT_GUARDED_BY(mutex_) = "not dialled yet";
  LinkSlot active_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime last_heard_at_ SESHAT_GUARDED_BY(mutex_);  // while no link is active
  bool has_lost_link_ SESHAT_GUARDED_BY(mutex_) = false;
  MonotonicTime reconnected_at_ SESHAT_GUARDED_BY(mutex_);
  Streams draining_ SESHAT_GUARDED_BY(mutex_);  // of a link that was replaced while it worked
  Streams held_ SESHAT_GUARDED_BY(mutex_);      // of its successor, until the next check

  LinkSlot direct_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t direct_attempt_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::uint32_t direct_failures_ SESHAT_GUARDED_BY(mutex_) = 0;
  // The last direct handshake was answered, and failed. A relay must not get around that.
  bool is_refused_ SESHAT_GUARDED_BY(mutex_) = false;

  LinkSlot relayed_ SESHAT_GUARDED_BY(mutex_);
  std::uint32_t relay_failures_ SESHAT_GUARDED_BY(mutex_) = 0;
  MonotonicTime next_relay_at_ SESHAT_GUARDED_BY(mutex_) = {};
};

// One request to join a cluster.
// Threads: thread-safe.
class JoinCall final : public OutboundStreamOwner, public std::enable_shared_from_this<JoinCall> {
 public:
  // `done`: as TcpTransport::AskToJoin. To be followed by Start or Refuse.
  static std::shared_ptr<JoinCall> Make(const std::shared_ptr<TransportContext>& context,
                                        std::string request, OutboundStream::Done done);

  // Asks. Pre: its stream is counted in context->dialed_streams.
  void Start(const std::string& address);
  // Ends the stream soon; then `done` is told `why`, unless it has heard something already.
  void Cancel(const Error& why);
  // In place of Start: there will be no answer.
  void Refuse(const Error& why);
  PeerRefusal refusal() const { return refusal_; }

  void OnStreamOpen(OutboundStream& stream) override;
  void OnStreamEnd(OutboundStream& stream, const Error& why) override;

 private:
  JoinCall(std::string request, OutboundStream::Done done);
  // Null once the call has ended.
  std::shared_ptr<OutboundStream> Stream();

  std::string request_;  // owned by the transport's thread once started
  std::atomic<PeerRefusal> refusal_{PeerRefusal::kOther};

  Mutex mutex_;
  std::optional<OutboundStream::Done> done_ SESHAT_GUARDED_BY(mutex_);  // until the stream has it
  // Until it has ended: the two hold each other.
  std::shared_ptr<OutboundStream> stream_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
