// StreamId: the name of an entry in a stream, and how clients write it: "<ms>-<sequence>".
//
// What does not fit throws Redis's error reply. Source: Redis 7.0, t_stream.c.
#pragma once

#include <compare>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>

namespace seshat {

struct StreamId {
  std::uint64_t ms = 0;
  std::uint64_t sequence = 0;

  auto operator<=>(const StreamId&) const = default;
};

inline constexpr StreamId kHighestStreamId{.ms = std::numeric_limits<std::uint64_t>::max(),
                                           .sequence = std::numeric_limits<std::uint64_t>::max()};

// All ids from `first` to `last`, both included.
struct StreamIdRange {
  StreamId first = {};
  StreamId last = kHighestStreamId;
};

// Pre: id < kHighestStreamId.
StreamId NextAfter(StreamId id);

std::string TextOf(StreamId id);
// 16 bytes, in whose order ids ascend.
std::string BytesOf(StreamId id);
// Throws StoreFailure when there are not as many.
StreamId ReadStreamId(std::string_view bytes);

// A whole id, or its milliseconds alone.
std::optional<StreamId> ParseStreamId(std::string_view text, std::uint64_t missing_sequence = 0);
StreamId ToStreamId(std::string_view text, std::uint64_t missing_sequence = 0);
// The same, and "-" and "+" for the lowest and the highest id.
StreamId ToStreamIdOrEnd(std::string_view text, std::uint64_t missing_sequence = 0);
// The ends of a range: as above, and with "(" before an id that does not belong to it.
StreamId ToFirstStreamId(std::string_view text);
StreamIdRange ToStreamIdRange(std::string_view first, std::string_view last);

}  // namespace seshat
