#include "seshat/keyspace/value.h"

#include <array>
#include <bit>
#include <cstring>

#include "seshat/base/check.h"
#include "seshat/keyspace/key_layout.h"

namespace seshat {
namespace {

static_assert(std::endian::native == std::endian::little);

constexpr std::uint8_t kTypeBits = 0x0f;
constexpr std::uint8_t kHasExpiry = 0x10;
constexpr std::uint8_t kHasTree = 0x20;
constexpr std::uint8_t kHasMembers = 0x40;

template <typename T>
T ReadNumber(std::string_view bytes, std::size_t& at) {
  T number;
  std::memcpy(&number, bytes.data() + at, sizeof number);
  at += sizeof number;
  return number;
}

bool HasFieldTimes(std::uint8_t flags) {
  return (flags & (kTypeBits | kHasMembers)) ==
         (static_cast<std::uint8_t>(ValueType::kHash) | kHasMembers);
}

// Without what a stream remembers.
std::size_t SizeFor(std::uint8_t flags) {
  return 9 + ((flags & kHasExpiry) != 0 ? 8U : 0U) + ((flags & kHasTree) != 0 ? 16U : 0U) +
         (HasFieldTimes(flags) ? 16U : 0U);
}

}  // namespace

std::size_t HeadSize(std::string_view bytes) {
  const auto flags = static_cast<std::uint8_t>(bytes[0]);
  const bool is_stream = (flags & kTypeBits) == static_cast<std::uint8_t>(ValueType::kStream);
  return SizeFor(flags) + (is_stream ? kStreamStateBytes : 0);
}

ValueHead ReadHead(std::string_view bytes) {
  const auto flags = static_cast<std::uint8_t>(bytes[0]);
  std::size_t at = kRevisionOffset;
  ValueHead head{.type = static_cast<ValueType>(flags & kTypeBits),
                 .revision = Revision(ReadNumber<std::uint64_t>(bytes, at)),
                 .has_members = (flags & kHasMembers) != 0};
  if ((flags & kHasExpiry) != 0) head.expires_at.value = ReadNumber<std::int64_t>(bytes, at);
  if ((flags & kHasTree) != 0) {
    head.tree = ReadNumber<std::uint64_t>(bytes, at);
    head.last_page = ReadNumber<std::uint64_t>(bytes, at);
  }
  if (HasFieldTimes(flags)) {
    head.fields_expire_at.value = ReadNumber<std::int64_t>(bytes, at);
    head.fields_expired_at.value = ReadNumber<std::int64_t>(bytes, at);
  }
  return head;
}

void WriteHead(std::string& bytes, const ValueHead& head) {
  std::array<char, 49> written;
  const auto flags = static_cast<std::uint8_t>(
      static_cast<std::uint8_t>(head.type) | (head.expires_at.value != 0 ? kHasExpiry : 0) |
      (head.tree != 0 ? kHasTree : 0) | (head.has_members ? kHasMembers : 0));
  std::size_t size = 0;
  const auto append = [&](const auto& number) {
    std::memcpy(written.data() + size, &number, sizeof number);
    size += sizeof number;
  };
  append(flags);
  append(head.revision.value());
  if (head.expires_at.value != 0) append(head.expires_at.value);
  if (head.tree != 0) {
    append(head.tree);
    append(head.last_page);
  }
  if (head.HasFieldTtls()) {
    append(head.fields_expire_at.value);
    append(head.fields_expired_at.value);
  }
  const std::size_t old_size = bytes.empty() ? 0 : SizeFor(static_cast<std::uint8_t>(bytes[0]));
  if (old_size == size) {
    std::memcpy(bytes.data(), written.data(), size);
  } else if (old_size == 0) {
    bytes.append(written.data(), size);
  } else {
    bytes.replace(0, old_size, written.data(), size);
  }
}

bool HasSoundHead(std::string_view bytes) {
  if (bytes.empty()) return false;
  const auto flags = static_cast<std::uint8_t>(bytes[0]);
  const std::uint8_t type = flags & kTypeBits;
  if (type == 0 || type > std::size(kTypeNames) || (flags & 0x80) != 0 ||
      bytes.size() < HeadSize(bytes)) {
    return false;
  }
  const ValueHead head = ReadHead(bytes);
  return head.expires_at.value >= 0 && head.fields_expire_at.value >= 0 &&
         head.fields_expired_at.value >= 0 && head.tree >> kTreeNumberBits <= kPlaceCount;
}

}  // namespace seshat
