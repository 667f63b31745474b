// CompactBlock: the items of one of the encodings in which Redis keeps small collections.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace seshat {

// Sizes and counts in a block's header are not needed, and not checked. Every call throws RdbFault
// for bytes that do not fit. Threads: owned by its user.
class CompactBlock {
 public:
  enum class Encoding { kListpack, kZiplist, kIntset, kZipmap };

  CompactBlock(Encoding encoding, std::string bytes);

  // Integers come as text. Pre: the end has not been returned yet.
  std::optional<std::string> Next();
  // An item that must be there.
  std::string Text();
  std::int64_t Number();

 private:
  std::optional<std::string> NextOfListpack();
  std::optional<std::string> NextOfZiplist();
  std::optional<std::string> NextOfZipmap();

  std::string_view Take(std::uint64_t count);
  std::uint8_t Byte() { return static_cast<std::uint8_t>(Take(1)[0]); }
  // The rest of a number whose highest bits are known.
  std::uint64_t Below(std::uint64_t high) { return high << 8 | Byte(); }
  // Little-endian, with a sign. Pre: 1 <= bytes <= 8.
  std::int64_t Integer(std::size_t bytes);

  const Encoding encoding_;
  const std::string bytes_;
  std::size_t position_ = 0;
  std::size_t integer_bytes_ = 0;  // of an intset
  bool is_at_value_ = false;       // of a zipmap
};

}  // namespace seshat
