// What a node tells the transport at start: who it is, where it listens, and every bound.
//
// Whether listening beyond loopback without a secret is allowed is decided above (node/).
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "seshat/base/cluster_secrets.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/size_limits.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/transport/handshake_policy.h"

namespace seshat {

class TlsContext;

// Something an operator wants in the log. Not for decisions: it may be late.
struct LinkEvent {
  enum class Kind {
    kConnected,       // this node can send to the peer
    kDisconnected,    // a link that was up has broken; it is dialled again
    kDialFailed,      // an attempt to reach the peer failed; it is tried again with back-off
    kRelayFailed,     // likewise through another node; the direct link may only be slow
    kRefusedInbound,  // somebody who claims to be `peer` was refused at our door
  };
  Kind kind = Kind::kConnected;
  NodeId peer;
  std::string detail;  // why, or the address; empty never
};

struct TransportOptions {
  NodeId node_id;
  std::string listen_address;             // host:port or [v6]:port; port 0 takes a free one
  SharedSecrets cluster_secret;           // empty: no proofs, and peers must have none either
  std::shared_ptr<const TlsContext> tls;  // null: plain text
  bool requires_same_user = false;        // the other end of each connection passes CheckSameUser

  // Payload bytes in one message, for one payload's piece or many payloads.
  std::size_t frame_bytes_max = std::size_t{1} << 20;
  // One payload, sent or reassembled.
  std::size_t payload_bytes_max = PeerPayloadBytesMax(kDefaultRequestBytesMax);

  // Waiting in this node for one peer; past it, Send drops and Call is refused. For calls: twice as
  // much for replies, and one that does not fit breaks its call.
  std::size_t control_queue_bytes_max = std::size_t{4} << 20;
  std::size_t append_queue_bytes_max = std::size_t{64} << 20;
  std::size_t forward_queue_bytes_max = std::size_t{64} << 20;
  std::size_t snapshot_queue_bytes_max = std::size_t{16} << 20;
  // Calls of one kind without an answer, to one peer and from one peer.
  std::size_t calls_in_flight_max = 16384;
  // Streams from anyone that have not finished their handshake.
  std::size_t inbound_handshakes_max = 256;
  // Streams that this node relays for others. A cut link needs eight.
  std::size_t relayed_streams_max = 64;

  Duration backoff_min = std::chrono::milliseconds(50);
  Duration backoff_max = std::chrono::seconds(2);
  // From dialling to the last Welcome, and from an accepted stream to ours.
  Duration handshake_timeout = std::chrono::seconds(5);
  // A stream on which nothing is sent for `interval` sends a sign of life; one on which nothing
  // arrives for `interval` and `timeout` more is broken.
  Duration keepalive_interval = std::chrono::seconds(1);
  Duration keepalive_timeout = std::chrono::seconds(2);
  // A link without a beacon for 2.5 intervals is replaced, if another path to the peer works.
  Duration beacon_interval = std::chrono::milliseconds(200);
  // How long the direct path must work before it replaces a relay that works too.
  Duration direct_path_probation = std::chrono::seconds(5);

  // Once in each interval the transport thread reads what has arrived, and then moves this time an
  // interval ahead. So it is in the past while the thread is behind. Null: nobody needs to know.
  std::atomic<MonotonicTime>* input_current_until = nullptr;
  Duration input_check_interval = std::chrono::milliseconds(100);

  // The numeric addresses of a host name. May block, on a thread of its own that can outlive the
  // transport. Empty: the system's resolver.
  using LookUp = std::function<Result<std::vector<std::string>>(const std::string& host)>;
  LookUp look_up;

  // May be empty. Called on transport threads, outside all locks; must not block.
  std::function<void(const LinkEvent&)> on_link_event;
  // Answers a node that is no member yet and asks to become one (TcpTransport::AskToJoin); it has
  // proven the cluster secret, if there is one, and nothing else. `reply` as in
  // PeerHandler::OnCall. Empty: such nodes are refused. Called as the other.
  std::function<void(const PeerHello& from, std::string request,
                     UniqueFunction<void(std::string)> reply)>
      on_join;
};

}  // namespace seshat
