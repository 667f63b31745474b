// What the streams between two nodes carry: the kinds of streams and all that differs between them,
// the bounded queue before a stream's writer, and the assembler behind its reader.
// Pure: no socket, no clock.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/ports/transport.h"
#include "seshat/transport/transport_options.h"
#include "seshat/v1/peer.pb.h"

namespace seshat {

// The streams of one direction between two nodes, numbered from 0. The first two carry messages
// from the dialer to the acceptor; the others carry calls, with the replies back on them.
enum class StreamKind { kControl, kAppend, kForward, kSnapshot, kJoin };
inline constexpr std::size_t kStreamKinds = 5;
// Those before kJoin make up a link: a node that joins has none yet, and asks on a stream by
// itself.
inline constexpr std::size_t kLinkStreams = 4;

inline constexpr std::size_t IndexOf(StreamKind kind) {
  return static_cast<std::size_t>(kind);
}

inline constexpr bool CarriesCalls(StreamKind kind) {
  return kind == StreamKind::kForward || kind == StreamKind::kSnapshot || kind == StreamKind::kJoin;
}

StreamKind StreamKindOf(Channel channel);
StreamKind StreamKindOf(CallKind kind);
// Nothing for a channel that this version does not know.
std::optional<StreamKind> StreamKindOf(v1::PeerChannel channel);

v1::PeerChannel WireChannel(StreamKind kind);
// The label of the kind in metrics.
std::string_view ToString(StreamKind kind);
// What may wait in this node for one peer; of calls: requests at the dialer, and twice as much for
// replies at the acceptor.
std::size_t QueueBytesMax(const TransportOptions& options, StreamKind kind);

// One payload on its way; `call_id` is 0 on streams that carry no calls.
struct Payload {
  std::string bytes;
  std::uint64_t call_id = 0;
  bool broken = false;  // in place of a reply: there will be none
};

// Payloads that wait for the write in flight to end. They leave in order and together.
// Threads: guarded by its stream's mutex.
class SendQueue {
 public:
  // What each payload costs beyond its bytes, so that empty ones are bounded too.
  static constexpr std::size_t kOverheadBytes = 64;

  explicit SendQueue(std::size_t bytes_max) : bytes_max_(bytes_max) {}

  // False, and nothing queued, when it does not fit. An empty queue takes any one payload: a bound
  // must not make a legal payload impossible to send.
  bool Push(Payload payload);
  // Queues without regard to the bound. For what must not be lost and is small.
  void PushAlways(Payload payload);

  // Moves payloads, or the next piece of one, to `batch`: at most `frame_bytes_max` with overhead.
  // False when nothing was waiting.
  bool NextBatch(std::size_t frame_bytes_max, v1::FrameBatch& batch);

  // Removes the payload of a call. False when some of it has left: then the rest leaves too.
  // Pre: calls were pushed with ascending ids.
  bool Cancel(std::uint64_t call_id);
  // Whether some of the call's payload is still here, so that the peer cannot have acted on it.
  // Pre: calls were pushed with ascending ids.
  bool Contains(std::uint64_t call_id) const;

  // More payloads would not make the write cheaper, so it need not wait for the end of the turn.
  bool IsWorthAWrite() const { return bytes_ >= std::min<std::size_t>(64 << 10, bytes_max_ / 4); }

  std::size_t bytes() const { return bytes_; }
  std::size_t bytes_max() const { return bytes_max_; }

 private:
  struct Waiting {
    Payload payload;
    std::size_t offset = 0;  // bytes before it have left
    bool cancelled = false;
  };
  std::deque<Waiting>::const_iterator Find(std::uint64_t call_id) const;

  std::size_t bytes_max_;
  std::deque<Waiting> waiting_;
  std::size_t bytes_ = 0;  // what has not left, with overhead
};

// Puts the pieces of payloads together again.
// Threads: owned by its stream's reader.
class FrameAssembler {
 public:
  explicit FrameAssembler(std::size_t payload_bytes_max) : payload_bytes_max_(payload_bytes_max) {}

  // Takes the frame's bytes. A payload when this was its last piece.
  // Errors: kCorruption for frames that no honest sender makes: over the limit, pieces of two
  //         calls mixed. The stream must be closed.
  Result<std::optional<Payload>> Add(v1::Frame& frame);

 private:
  const std::size_t payload_bytes_max_;
  bool within_payload_ = false;
  Payload partial_;
};

}  // namespace seshat
