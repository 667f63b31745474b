// The middle of a relayed stream: this node passes messages between two peers that cannot reach
// each other. The two run their own handshake through it. Source: docs/design.md#relays.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "peer_connection.h"
#include "seshat/v1/peer.pb.h"
#include "transport_context.h"

namespace seshat {

// Joins two connections. It has no queue: a side is not read while its last message waits for the
// other side. When either connection ends, both do.
// Threads: owned by the transport's thread.
class StreamRelay {
 public:
  // `request`: the Hello with which `from` was admitted. `on_done` is the last thing it does.
  // Lifetime: from Start, it must live until `on_done`.
  StreamRelay(TransportContext& context, const v1::Hello& request,
              std::shared_ptr<PeerConnection> from, std::function<void(StreamRelay&)> on_done);
  StreamRelay(const StreamRelay&) = delete;
  StreamRelay& operator=(const StreamRelay&) = delete;

  // Takes over `from` and dials the target. Pre: no write to `from` is under way.
  void Start(const std::string& target_address);
  void Close();

  bool Involves(NodeId node) const { return node == source_id_ || node == target_id_; }

 private:
  struct Side final : PeerConnectionHandler {
    explicit Side(StreamRelay& owner) : relay(owner) {}

    void OnConnected() override;
    bool OnMessage(v1::PeerMessage& message) override;
    void OnReadEnd(const Error& why) override;
    void OnWriteDone(bool ok) override;
    void OnIdle() override;
    void OnDone() override;

    Side& Other() { return this == &relay.source_ ? relay.target_ : relay.source_; }
    void Write(const v1::PeerMessage& message) { is_writing = !connection->Write(message); }
    void FinishIfEnded();

    StreamRelay& relay;
    std::shared_ptr<PeerConnection> connection;
    std::optional<v1::PeerMessage> waiting;  // read from this side, which is paused meanwhile
    bool is_writing = false;
    bool has_read_end = false;
    bool is_finished = false;
  };
  enum class Phase { kDialing, kAwaitHello, kOpen, kClosed };

  // The source may speak only in its own name, and only to the target itself.
  bool IsExpectedHello(const v1::PeerMessage& message) const;

  TransportContext& context_;
  const NodeId source_id_;
  const NodeId target_id_;
  std::function<void(StreamRelay&)> on_done_;
  Side source_{*this};
  Side target_{*this};
  Phase phase_ = Phase::kDialing;
  std::size_t sides_done_ = 0;
};

}  // namespace seshat
