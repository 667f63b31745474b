#include "replies/kept_reply.h"

#include <bit>
#include <cstdint>

#include "seshat/base/wire_format.h"
#include "seshat/keyspace/command_stops.h"

namespace seshat {
namespace {

[[noreturn]] void ThrowMalformedReply() {
  ThrowCorruption("a kept reply does not decode");
}

static_assert(static_cast<int>(Reply::Type::kByProtocol) == 17);  // the numbers are on disk

// Type (1 byte), size (a varint), and as many bytes of text, or items. Numbers are in the place of
// the size. Not as RESP, in which some types look the same: the client may speak either version.
// It stops soon after `out` has exceeded `bytes_max`.
void AppendReply(const Reply& reply, std::size_t bytes_max, std::string& out) {
  using Type = Reply::Type;
  const bool is_number = reply.type == Type::kInteger || reply.type == Type::kBoolean;
  out.push_back(static_cast<char>(reply.type));
  AppendVarint(out, is_number                     ? static_cast<std::uint64_t>(reply.integer)
                    : reply.type == Type::kDouble ? std::bit_cast<std::uint64_t>(reply.number)
                    : reply.items.empty()         ? reply.text.size()
                                                  : reply.items.size());
  out.append(reply.text, 0, bytes_max + 1);
  for (const Reply& item : reply.items) {
    if (out.size() > bytes_max) return;
    AppendReply(item, bytes_max, out);
  }
}

// Takes a reply off the beginning of `bytes`.
Reply ReadReply(std::string_view& bytes) {
  using Type = Reply::Type;
  if (bytes.empty() || bytes[0] < 0 || bytes[0] > static_cast<char>(Type::kByProtocol))
    ThrowMalformedReply();
  Reply reply;
  reply.type = static_cast<Type>(bytes[0]);
  bytes.remove_prefix(1);
  std::uint64_t size = 0;
  if (!TakeVarint(bytes, size)) ThrowMalformedReply();
  switch (reply.type) {
    case Type::kInteger:
    case Type::kBoolean:
      reply.integer = static_cast<std::int64_t>(size);
      break;
    case Type::kDouble:
      reply.number = std::bit_cast<double>(size);
      break;
    case Type::kByProtocol:
      if (size != 2) ThrowMalformedReply();
      [[fallthrough]];
    case Type::kArray:
    case Type::kSet:
    case Type::kMap:
    case Type::kPairs:
    case Type::kPush:
    case Type::kPairsOrMap:
      for (std::uint64_t i = 0; i < size; ++i) reply.items.push_back(ReadReply(bytes));
      break;
    default:
      if (size > bytes.size()) ThrowMalformedReply();
      reply.text = bytes.substr(0, size);
      bytes.remove_prefix(size);
      if (reply.IsError()) return Reply::Error(std::move(reply.text));
      break;
  }
  return reply;
}

}  // namespace

std::string EncodeKept(const Reply& reply, FeatureLevel level) {
  const std::size_t bytes_max =
      level >= kFeatureLevelKeptReplies ? SIZE_MAX / 2 : kKeptBytesMaxBeforeLevel5;
  std::string encoded;
  AppendReply(reply, bytes_max, encoded);
  if (encoded.size() > bytes_max) encoded.clear();
  return encoded;
}

Reply DecodeKept(std::string_view encoded) {
  return ReadReply(encoded);
}

}  // namespace seshat
