// The accepting side of the transport. PeerAcceptor listens, and keeps at most one stream of a kind
// from each peer on each path. An InboundStream runs the acceptor's half of the handshake, hands
// what arrives to the PeerHandler and, if it carries calls, sends the replies.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "framing.h"
#include "peer_connection.h"
#include "seshat/net/listener.h"
#include "seshat/v1/peer.pb.h"
#include "stream_relay.h"
#include "transport_context.h"

namespace seshat {

class PeerAcceptor;

// Keeps itself alive from Start until its connection is done; replies that are still owed keep it
// longer. Threads: thread-safe.
class InboundStream final : public PeerConnectionHandler,
                            public std::enable_shared_from_this<InboundStream> {
 public:
  // Lifetime: `owner` must live until OnStreamEnd.
  InboundStream(std::shared_ptr<TransportContext> context, PeerAcceptor& owner);

  // Awaits the Hello. Called once, on the transport's thread.
  void Start(Connection connection);
  // Ends the stream soon; nothing of it is handed on any more.
  void Close();

  // After OnStreamAdmitted:
  NodeId peer() const { return peer_; }
  StreamKind kind() const { return kind_; }
  NodeId relay() const { return NodeId(hello_.relayed_by()); }
  // When the last payload of a control stream arrived.
  MonotonicTime heard_at() const { return heard_at_.load(std::memory_order_relaxed); }

  // The peer has begun to use `other`. If that was admitted later, a further payload closes this
  // stream, so that nothing arrives out of order. Replies still leave. On the transport's thread.
  void YieldTo(const InboundStream& other) { is_superseded_ |= number_ < other.number_; }

  // Answers a call; nothing in `reply` tells the peer that there will be no answer.
  void Reply(std::uint64_t call_id, std::optional<std::string> reply);

  bool OnMessage(v1::PeerMessage& message) override;
  void OnReadEnd(const Error& why) override;
  void OnWriteDone(bool ok) override;
  void OnIdle() override;
  void OnDone() override;

 private:
  enum class Phase { kAwaitHello, kAwaitProof, kOpen, kHandedOver };
  // What must be started on the stream once the lock is released.
  struct Next {
    bool resume = false;
    bool write = false;
    bool finish = false;
  };

  Status HandleMessage(v1::PeerMessage& message);
  Status HandleHello(const v1::Hello& hello);
  Status CheckCertificate() const;
  Status HandleProof(const v1::Proof& proof);
  // Gives the connection to a StreamRelay.
  Status HandOver();
  Status HandleFrames(v1::FrameBatch& batch);
  void Deliver(Payload payload);
  void DeliverCall(CallKind kind, Payload payload);
  void Refuse(const Error& why);
  void WriteHandshake(v1::PeerMessage message);
  void EndReading();
  // Writes the queued replies, unless another thread does.
  void Flush();
  bool IsOpen();

  // Decides what the stream does next, and claims it: the writer when idle and something waits;
  // the reader when it was paused and may go on; the end when both have come to theirs.
  Next Advance() SESHAT_REQUIRES(mutex_);
  bool PrepareWrite() SESHAT_REQUIRES(mutex_);
  bool MayRead() const SESHAT_REQUIRES(mutex_);
  // Does it, and what comes next after a write that ended at once.
  void Begin(Next next);
  Next FinishWrite(bool ok);

  const std::shared_ptr<TransportContext> context_;
  PeerAcceptor& owner_;

  // Owned by the transport's thread. The first two are immutable once admitted.
  NodeId peer_;
  StreamKind kind_ = StreamKind::kControl;
  Phase phase_ = Phase::kAwaitHello;
  std::uint64_t number_ = 0;  // in order of admission
  bool sends_beacons_ = false;
  bool is_used_ = false;
  bool is_superseded_ = false;
  LocalEnd local_;
  v1::Hello hello_;
  v1::Challenge challenge_;
  FrameAssembler assembler_;

  // Owned by whoever claimed the writer.
  v1::PeerMessage write_message_;

  const std::shared_ptr<PeerConnection> connection_;
  std::atomic<MonotonicTime> heard_at_ = MonotonicTime();

  Mutex mutex_;
  std::shared_ptr<InboundStream> self_ SESHAT_GUARDED_BY(mutex_);
  bool open_ SESHAT_GUARDED_BY(mutex_) = false;
  bool closed_ SESHAT_GUARDED_BY(mutex_) = false;
  bool writing_ SESHAT_GUARDED_BY(mutex_) = false;
  bool read_paused_ SESHAT_GUARDED_BY(mutex_) = false;
  bool reading_ended_ SESHAT_GUARDED_BY(mutex_) = false;
  bool finished_ SESHAT_GUARDED_BY(mutex_) = false;
  std::optional<v1::PeerMessage> handshake_message_ SESHAT_GUARDED_BY(mutex_);
  SendQueue replies_ SESHAT_GUARDED_BY(mutex_);  // bounded once it is known what the stream carries
  std::size_t calls_unanswered_ SESHAT_GUARDED_BY(mutex_) = 0;
};

// Threads: thread-safe.
class PeerAcceptor {
 public:
  // `on_peer_alive` is called when a peer has proven itself; on transport threads, must not block.
  PeerAcceptor(std::shared_ptr<TransportContext> context,
               std::function<void(NodeId)> on_peer_alive);

  // Errors: kIo when the address cannot be listened on. Called once.
  Status Listen();
  // host:port as bound. Pre: Listen succeeded.
  const std::string& address() const { return address_; }

  // Closes what `peer` has open.
  void ClosePeer(NodeId peer);
  // When `peer` last sent a control message on a stream that is still open.
  MonotonicTime HeardAt(NodeId peer);
  // Closes everything and waits until it is closed. Called once at most, not from a reaction; the
  // transport's thread must be stopped before this goes.
  void Stop();

  // Streams call these on the transport's thread, under no lock.
  // The peer has proven itself: closes whatever else it had open of this kind on this path.
  // Returns a number that rises with each call.
  std::uint64_t OnStreamAdmitted(const std::shared_ptr<InboundStream>& stream);
  void OnFirstPayload(const InboundStream& stream);
  // Takes over a connection that was admitted with `request`.
  // Errors: kUnavailable: the target is not a neighbor, or too many streams are relayed.
  Status StartRelay(const v1::Hello& request, std::shared_ptr<PeerConnection> connection);
  // The stream has ended, admitted or not. Called once.
  void OnStreamEnd(InboundStream& stream);

 private:
  using Key = std::tuple<NodeId, StreamKind, NodeId>;  // peer, kind, relay

  void Adopt(Connection connection);
  void EndHandshake(const InboundStream& stream);
  void CloseAll();

  const std::shared_ptr<TransportContext> context_;
  const std::function<void(NodeId)> on_peer_alive_;
  std::string address_;

  std::unique_ptr<Listener> listener_;
  // Streams that are accepted and not yet admitted. At the limit, others wait in the kernel.
  std::atomic<std::size_t> handshakes_{0};

  // Owned by the transport's thread.
  std::map<const InboundStream*, std::shared_ptr<InboundStream>> in_handshake_;
  std::vector<std::unique_ptr<StreamRelay>> relays_;
  std::uint64_t admissions_ = 0;

  Mutex mutex_;
  std::map<Key, std::shared_ptr<InboundStream>> admitted_ SESHAT_GUARDED_BY(mutex_);
  LiveCount live_;  // streams, and the door while it is open
};

}  // namespace seshat
