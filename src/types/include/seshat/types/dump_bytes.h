// What the dumps of redis_dump.h are made of: numbers, and listpacks, in which Redis has texts and
// integers one after the other. Source: Redis 7.0.15, listpack.c.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "seshat/types/stream_id.h"

namespace seshat {

// Throws Redis's error reply to a damaged dump.
[[noreturn]] void FailAsBadFormat();

void AppendLittleEndian(std::uint64_t value, std::size_t bytes, std::string& out);

constexpr std::size_t kListpackHeadBytes = 6;  // its size (4) and the number of its items (2)

// Bytes from outside, taken off one after the other. Too few are bad format.
// Threads: owned by its user.
class DumpBytes {
 public:
  explicit DumpBytes(std::string_view bytes) : rest_(bytes) {}

  std::size_t size() const { return rest_.size(); }
  std::string_view Take(std::uint64_t count) {
    if (count > rest_.size()) FailAsBadFormat();
    const std::string_view taken = rest_.substr(0, count);
    rest_.remove_prefix(count);
    return taken;
  }
  std::uint8_t Byte() { return static_cast<std::uint8_t>(Take(1)[0]); }
  // The rest of a number whose highest bits are known.
  std::uint64_t Below(std::uint64_t high) { return high << 8 | Byte(); }
  // Little-endian, with a sign. Pre: 1 <= bytes <= 8.
  std::int64_t Integer(std::size_t bytes) {
    std::uint64_t value = 0;
    for (std::size_t i = 0; i < bytes; ++i) value |= std::uint64_t{Byte()} << 8 * i;
    const std::size_t unused = 64 - 8 * bytes;
    return static_cast<std::int64_t>(value << unused) >> unused;
  }
  StreamId Id() { return ReadStreamId(Take(16)); }
  // The next item of a listpack; none: that was all.
  std::optional<std::string> ListpackItem();

 private:
  std::string_view rest_;
};

// A listpack that grows.
// Threads: a value type.
struct Listpack {
  std::string items = {};
  std::size_t count = 0;

  void Add(std::string_view text);
  void Add(std::uint64_t number);
  void Add(const Listpack& other);
  std::string Sealed() const;  // as Redis has it

 private:
  void EndItem(std::size_t begin);
};

}  // namespace seshat
