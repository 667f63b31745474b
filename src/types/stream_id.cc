#include "seshat/types/stream_id.h"

#include <algorithm>
#include <charconv>

#include "seshat/base/big_endian.h"
#include "seshat/base/integer_text.h"
#include "seshat/keyspace/command_stops.h"

namespace seshat {
namespace {

constexpr std::uint64_t kHighest = std::numeric_limits<std::uint64_t>::max();
constexpr std::size_t kTextBytesMax = 127;

// Redis allows blanks, a sign and zeros before the digits. It refuses only those negative numbers
// that are written in the usual way, and takes the others modulo 2^64.
std::optional<std::uint64_t> ParseUnsigned(std::string_view text) {
  std::string_view digits =
      text.substr(std::min(text.find_first_not_of(" \t\n\v\f\r"), text.size()));
  const bool is_negative = digits.starts_with('-');
  if (is_negative || digits.starts_with('+')) digits.remove_prefix(1);
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(digits.begin(), digits.end(), number);
  if (error != std::errc() || end != digits.end()) return std::nullopt;
  if (!is_negative) return number;
  return ParseInteger(text) ? std::nullopt : std::optional(0 - number);
}

// "(" before an id that does not belong to the range.
bool IsExclusive(std::string_view text) {
  return text.size() > 1 && text.starts_with('(');
}

StreamId ToLastStreamId(std::string_view text) {
  if (!IsExclusive(text)) return ToStreamIdOrEnd(text, kHighest);
  const StreamId id = ToStreamId(text.substr(1), kHighest);
  if (id == StreamId()) ThrowError("ERR invalid end ID for the interval");
  if (id.sequence > 0) return {.ms = id.ms, .sequence = id.sequence - 1};
  return {.ms = id.ms - 1, .sequence = kHighest};
}

}  // namespace

StreamId NextAfter(StreamId id) {
  if (id.sequence < kHighest) return {.ms = id.ms, .sequence = id.sequence + 1};
  return {.ms = id.ms + 1, .sequence = 0};
}

std::string TextOf(StreamId id) {
  return std::to_string(id.ms) + "-" + std::to_string(id.sequence);
}

std::string BytesOf(StreamId id) {
  std::string bytes;
  AppendBigEndian64(bytes, id.ms);
  AppendBigEndian64(bytes, id.sequence);
  return bytes;
}

StreamId ReadStreamId(std::string_view bytes) {
  if (bytes.size() < 16) ThrowCorruption("an id in a stream does not decode");
  return {.ms = ReadBigEndian64(bytes), .sequence = ReadBigEndian64(bytes.substr(8))};
}

std::optional<StreamId> ParseStreamId(std::string_view text, std::uint64_t missing_sequence) {
  const std::size_t dash = text.find('-');
  const std::optional<std::uint64_t> ms = ParseUnsigned(text.substr(0, dash));
  const std::optional<std::uint64_t> sequence =
      dash == std::string_view::npos ? missing_sequence : ParseUnsigned(text.substr(dash + 1));
  if (text.size() > kTextBytesMax || !ms || !sequence) return std::nullopt;
  return StreamId{.ms = *ms, .sequence = *sequence};
}

StreamId ToStreamId(std::string_view text, std::uint64_t missing_sequence) {
  const std::optional<StreamId> id = ParseStreamId(text, missing_sequence);
  if (id) return *id;
  ThrowError("ERR Invalid stream ID specified as stream command argument");
}

StreamId ToStreamIdOrEnd(std::string_view text, std::uint64_t missing_sequence) {
  if (text == "-") return {};
  if (text == "+") return kHighestStreamId;
  return ToStreamId(text, missing_sequence);
}

StreamId ToFirstStreamId(std::string_view text) {
  if (!IsExclusive(text)) return ToStreamIdOrEnd(text);
  const StreamId id = ToStreamId(text.substr(1));
  if (id == kHighestStreamId) ThrowError("ERR invalid start ID for the interval");
  return NextAfter(id);
}

StreamIdRange ToStreamIdRange(std::string_view first, std::string_view last) {
  const StreamId from = ToFirstStreamId(first);
  return {.first = from, .last = ToLastStreamId(last)};
}

}  // namespace seshat
