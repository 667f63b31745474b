#include "compact_block.h"

#include <utility>

#include "rdb_decoder.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/integer_text.h"

namespace seshat {
namespace {

constexpr std::uint8_t kEndOfBlock = 0xff;

[[noreturn]] void ThrowBadBlock() {
  ThrowRdbFault("invalid compact encoding");
}

}  // namespace

CompactBlock::CompactBlock(Encoding encoding, std::string bytes)
    : encoding_(encoding), bytes_(std::move(bytes)) {
  if (encoding == Encoding::kIntset) {
    integer_bytes_ = static_cast<std::size_t>(Integer(4));
    if (integer_bytes_ != 2 && integer_bytes_ != 4 && integer_bytes_ != 8) ThrowBadBlock();
  }
  constexpr std::size_t kHeaderBytes[] = {6, 10, 4, 1};  // in the order of Encoding
  Take(kHeaderBytes[static_cast<std::size_t>(encoding)]);
}

std::optional<std::string> CompactBlock::Next() {
  if (encoding_ == Encoding::kListpack) return NextOfListpack();
  if (encoding_ == Encoding::kZiplist) return NextOfZiplist();
  if (encoding_ == Encoding::kZipmap) return NextOfZipmap();
  if (position_ == bytes_.size()) return std::nullopt;
  return std::to_string(Integer(integer_bytes_));
}

std::string CompactBlock::Text() {
  std::optional<std::string> item = Next();
  if (!item) ThrowBadBlock();
  return *std::move(item);
}

std::int64_t CompactBlock::Number() {
  const std::optional<std::int64_t> number = ParseInteger(Text());
  if (!number) ThrowBadBlock();
  return *number;
}

std::optional<std::string> CompactBlock::NextOfListpack() {
  const std::size_t begin = position_;
  const std::uint8_t code = Byte();
  std::string item;
  if (code == kEndOfBlock) return std::nullopt;
  if (code < 0x80) {
    item = std::to_string(code);
  } else if (code < 0xc0) {
    item = Take(code & 0x3f);
  } else if (code < 0xe0) {
    const auto number = static_cast<std::int64_t>(Below(code & 0x1f));
    item = std::to_string(number < 0x1000 ? number : number - 0x2000);
  } else if (code < 0xf0) {
    item = Take(Below(code & 0x0f));
  } else if (code == 0xf0) {
    item = Take(static_cast<std::uint32_t>(Integer(4)));
  } else if (code <= 0xf4) {
    item = std::to_string(Integer(code == 0xf4 ? 8 : code - 0xefU));
  } else {
    ThrowBadBlock();
  }
  // The item's size follows it, with 7 bits in a byte.
  const std::size_t size = position_ - begin;
  Take(size <= 127 ? 1 : size < 16383 ? 2 : size < 2097151 ? 3 : size < 268435455 ? 4 : 5);
  return item;
}

std::optional<std::string> CompactBlock::NextOfZiplist() {
  const std::uint8_t size_before = Byte();
  if (size_before == kEndOfBlock) return std::nullopt;
  if (size_before == 0xfe) Take(4);
  const std::uint8_t code = Byte();
  if (code < 0x40) return std::string(Take(code));
  if (code < 0x80) return std::string(Take(Below(code & 0x3f)));
  if (code == 0x80) return std::string(Take(ReadBigEndian32(Take(4))));
  if (code == 0xfe) return std::to_string(Integer(1));
  if (code == 0xf0) return std::to_string(Integer(3));
  if (code == 0xc0 || code == 0xd0 || code == 0xe0) {
    return std::to_string(Integer(std::size_t{2} << ((code >> 4) - 0xc)));
  }
  if (code > 0xf0 && code < 0xfe) return std::to_string(code - 0xf1);
  ThrowBadBlock();
}

// A value has unused bytes after it, and their count before it.
std::optional<std::string> CompactBlock::NextOfZipmap() {
  std::uint32_t size = Byte();
  if (size == kEndOfBlock) return std::nullopt;
  if (size == 0xfe) size = static_cast<std::uint32_t>(Integer(4));
  const std::uint8_t unused = is_at_value_ ? Byte() : 0;
  std::string item(Take(size));
  Take(unused);
  is_at_value_ = !is_at_value_;
  return item;
}

std::string_view CompactBlock::Take(std::uint64_t count) {
  if (count > bytes_.size() - position_) ThrowBadBlock();
  position_ += count;
  return std::string_view(bytes_).substr(position_ - count, count);
}

std::int64_t CompactBlock::Integer(std::size_t bytes) {
  std::uint64_t value = 0;
  for (std::size_t i = 0; i < bytes; ++i) value |= std::uint64_t{Byte()} << 8 * i;
  const std::size_t unused = 64 - 8 * bytes;
  return static_cast<std::int64_t>(value << unused) >> unused;
}

}  // namespace seshat
