// Size limits that depend on each other. Whatever a client can store must fit through the log,
// snapshot transfer, slot migration and backup, so they are derived here and nowhere else.
#pragma once

#include <cstddef>

namespace seshat {

// Defaults of limits.key_bytes_max, limits.value_bytes_max and limits.request_bytes_max.
inline constexpr std::size_t kDefaultKeyBytesMax = std::size_t{64} << 10;
inline constexpr std::size_t kDefaultValueBytesMax = std::size_t{16} << 20;
inline constexpr std::size_t kDefaultRequestBytesMax = 4 * kDefaultValueBytesMax;

// A message between nodes carries one request, as a log entry or forwarded, and its envelope.
constexpr std::size_t PeerPayloadBytesMax(std::size_t request_bytes_max) {
  return request_bytes_max + (std::size_t{1} << 20);
}

// The largest row that every path carries, whatever the settings of the nodes on the way. A row can
// exceed the request limit: that may have been lowered, and a page holds several long keys. With
// its envelope it stays below the 2 GiB of a protobuf message and of an LZ4 block.
inline constexpr std::size_t kRowBytesMax = std::size_t{2000} << 20;

// The largest message that a node accepts from a peer, and a backup from a node.
inline constexpr std::size_t kMessageBytesMax = kRowBytesMax + (std::size_t{8} << 20);
static_assert(PeerPayloadBytesMax(kRowBytesMax) <= kMessageBytesMax);

// The lowest budget of a command that is derived from a node's memory: the largest request can
// replace values of the same size.
inline constexpr std::size_t kCommandBytesFloor = 2 * PeerPayloadBytesMax(kDefaultRequestBytesMax);

}  // namespace seshat
