#include "seshat/keyspace/value.h"

#include <array>
#include <bit>
#include <cstring>

#include "seshat/base/check.h"
#include "seshat/keyspace/key_layout.h"

namespace seshat {
namespace {

static_assert(std::endian::native == std::endian::little);

template <typename T>
T ReadNumber(std::string_view bytes, std::size_t& at) {
  T number;
  std::memcpy(&number, bytes.data() + at, sizeof number);
  at += sizeof number;
  return number;
}

}  // namespace

ValueHead ReadHead(std::string_view bytes) {
  const HeadFlags flags{static_cast<std::uint8_t>(bytes[0])};
  std::size_t at = kRevisionOffset;
  ValueHead head{.type = flags.type(),
                 .revision = Revision(ReadNumber<std::uint64_t>(bytes, at)),
                 .has_members = flags.Has(HeadFlags::kHasMembers)};
  if (flags.Has(HeadFlags::kHasExpiry)) head.expires_at.value = ReadNumber<std::int64_t>(bytes, at);
  if (flags.Has(HeadFlags::kHasTree)) {
    head.tree = ReadNumber<std::uint64_t>(bytes, at);
    head.last_page = ReadNumber<std::uint64_t>(bytes, at);
  }
  if (flags.HasFieldTimes()) {
    head.fields_expire_at.value = ReadNumber<std::int64_t>(bytes, at);
    head.fields_expired_at.value = ReadNumber<std::int64_t>(bytes, at);
  }
  return head;
}

void WriteHead(std::string& bytes, const ValueHead& head) {
  std::array<char, 49> written;
  const auto flags = static_cast<std::uint8_t>(
      static_cast<std::uint8_t>(head.type) |
      (head.expires_at.value != 0 ? HeadFlags::kHasExpiry : 0) |
      (head.tree != 0 ? HeadFlags::kHasTree : 0) | (head.has_members ? HeadFlags::kHasMembers : 0));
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
  const std::size_t old_size =
      bytes.empty() ? 0 : HeadFlags{static_cast<std::uint8_t>(bytes[0])}.HeadSize();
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
  const std::uint8_t type = flags & HeadFlags::kTypeBits;
  if (type == 0 || type > std::size(kTypeNames) || (flags & 0x80) != 0 ||
      bytes.size() < HeadSize(bytes)) {
    return false;
  }
  const ValueHead head = ReadHead(bytes);
  return head.expires_at.value >= 0 && head.fields_expire_at.value >= 0 &&
         head.fields_expired_at.value >= 0 && head.tree >> kTreeNumberBits <= kPlaceCount;
}

}  // namespace seshat
