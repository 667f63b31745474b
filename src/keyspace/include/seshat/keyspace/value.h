// The bytes of a value's row: a head that every type has, then what the type makes of the rest.
//
//   type and flags (1 byte) | revision (8) | expiry in ms (8, if it has one)
//   | tree (8) and last page (8, if it has pages of its own)
//   | two times of its fields (16, if it is a hash with a second row)
//   | what a stream remembers (48, stream.h)
//
// Numbers are little-endian. Type: the low 4 bits. Source: docs/formats.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "seshat/base/ids.h"
#include "seshat/base/time.h"

namespace seshat {

// The numbers are on disk.
enum class ValueType : std::uint8_t {
  kString = 1,
  kList = 2,
  kSet = 3,
  kSortedSet = 4,
  kHash = 5,
  kStream = 6,
  kJson = 7,
};

// As TYPE reports them, in the order of ValueType.
inline constexpr std::string_view kTypeNames[] = {"string", "list",   "set",      "zset",
                                                  "hash",   "stream", "ReJSON-RL"};

constexpr std::string_view NameOf(ValueType type) {
  return kTypeNames[static_cast<std::size_t>(type) - 1];
}

// 0 means never.
constexpr UnixMillis EarlierExpiry(UnixMillis one, UnixMillis other) {
  return one.value == 0 || (other.value != 0 && other.value < one.value) ? other : one;
}

struct ValueHead {
  ValueType type = ValueType::kString;
  Revision revision = {};      // of the command that last changed the key, its expiry included
  UnixMillis expires_at = {};  // 0: never. At this instant the key is gone
  std::uint64_t tree = 0;      // begins the keys of its pages; 0: it has none
  std::uint64_t last_page = 0;
  // It has a second row (Transaction::MembersOf): a large sorted set, or a hash with field TTLs.
  bool has_members = false;
  // Of a hash with a second row (field_expiry.h); 0: there is no such field.
  UnixMillis fields_expire_at = {};   // the earliest expiry of the fields that have not expired
  UnixMillis fields_expired_at = {};  // fields up to this time have expired, but are still stored

  bool IsDue(UnixMillis now) const { return expires_at.value != 0 && expires_at <= now; }
  bool HasFieldTtls() const { return type == ValueType::kHash && has_members; }
  bool HasDueFields(UnixMillis now) const {
    return fields_expire_at.value != 0 && fields_expire_at <= now;
  }
  // When time alone changes what a read sees; 0: never.
  UnixMillis NextChange() const { return EarlierExpiry(expires_at, fields_expire_at); }
  // The time of the key's row in the expiry index; 0: it has none.
  UnixMillis IndexedTime() const { return EarlierExpiry(NextChange(), fields_expired_at); }
};

inline constexpr std::size_t kStreamStateBytes = 48;
// Where a head has its revision: 8 bytes, little-endian.
inline constexpr std::size_t kRevisionOffset = 1;

// The first byte of a head.
struct HeadFlags {
  static constexpr std::uint8_t kTypeBits = 0x0f;
  static constexpr std::uint8_t kHasExpiry = 0x10;
  static constexpr std::uint8_t kHasTree = 0x20;
  static constexpr std::uint8_t kHasMembers = 0x40;

  bool Has(std::uint8_t flag) const { return (bits & flag) != 0; }
  ValueType type() const { return static_cast<ValueType>(bits & kTypeBits); }
  bool HasFieldTimes() const { return type() == ValueType::kHash && Has(kHasMembers); }
  // Without what a stream remembers.
  std::size_t HeadSize() const {
    return 9 + (Has(kHasExpiry) ? 8U : 0U) + (Has(kHasTree) ? 16U : 0U) +
           (HasFieldTimes() ? 16U : 0U);
  }

  std::uint8_t bits = 0;
};

// How many bytes the head of `bytes` has. Pre: CheckValue accepted them, or they are ours.
inline std::size_t HeadSize(std::string_view bytes) {
  const HeadFlags flags{static_cast<std::uint8_t>(bytes[0])};
  return flags.HeadSize() + (flags.type() == ValueType::kStream ? kStreamStateBytes : 0);
}
ValueHead ReadHead(std::string_view bytes);
// Puts `head` in the place of the one that `bytes` begin with, if they have one. What a stream
// remembers is not touched: a new one has yet to append it.
void WriteHead(std::string& bytes, const ValueHead& head);
// Whether `bytes` from a disk or a peer begin with a head of a known type and a time that exists.
bool HasSoundHead(std::string_view bytes);

}  // namespace seshat
