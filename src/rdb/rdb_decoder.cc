#include "rdb_decoder.h"

#include <algorithm>
#include <utility>

#include "seshat/base/big_endian.h"

namespace seshat {
namespace {

constexpr std::size_t kPieceBytes = std::size_t{512} << 10;
constexpr std::size_t kLzfWindowBytes = 8192;

void CheckStringSize(std::uint64_t size, std::uint64_t bytes_max) {
  if (size > bytes_max) {
    ThrowRdbFault("an element of " + std::to_string(size) + " bytes is too large");
  }
}

}  // namespace

void ThrowRdbFault(std::string reason) {
  throw RdbFault{std::move(reason)};
}

std::string_view RdbDecoder::TakeSome(std::uint64_t count) {
  const std::string_view taken = input_.Take(count);
  if (taken.empty()) ThrowRdbFault("truncated");
  return taken;
}

std::string RdbDecoder::Bytes(std::uint64_t count) {
  std::string bytes;
  while (bytes.size() < count) bytes += TakeSome(count - bytes.size());
  return bytes;
}

std::int64_t RdbDecoder::Integer(std::size_t bytes) {
  std::uint64_t value = 0;
  for (std::size_t i = 0; i < bytes; ++i) value |= std::uint64_t{Byte()} << 8 * i;
  const std::size_t unused = 64 - 8 * bytes;
  return static_cast<std::int64_t>(value << unused) >> unused;
}

std::uint64_t RdbDecoder::Length(std::uint8_t first) {
  if (first < 0x40) return first;
  if (first < 0x80) return (first & 0x3fU) << 8 | Byte();
  if (first == 0x80) return ReadBigEndian32(Bytes(4));
  if (first == 0x81) return ReadBigEndian64(Bytes(8));
  ThrowRdbFault("invalid length");
}

std::string RdbDecoder::String() {
  std::string text;
  Pieces(string_bytes_max_, [&](std::string_view piece) { text += piece; });
  return text;
}

void RdbDecoder::SkipString() {
  StringPieces([](std::string_view) {});
}

void RdbDecoder::Pieces(std::uint64_t bytes_max, const OnPiece& on_piece) {
  const std::uint8_t first = Byte();
  if (first < 0xc0) {
    std::uint64_t left = Length(first);
    CheckStringSize(left, bytes_max);
    while (left > 0) {
      const std::string_view piece = TakeSome(std::min<std::uint64_t>(left, kPieceBytes));
      left -= piece.size();
      on_piece(piece);
    }
  } else if (first <= 0xc2) {
    on_piece(std::to_string(Integer(std::size_t{1} << (first - 0xc0))));
  } else if (first == 0xc3) {
    const std::uint64_t compressed_size = Length();
    const std::uint64_t size = Length();
    CheckStringSize(size, bytes_max);
    visitor_.OnMemory(size);
    Decompress(compressed_size, size, on_piece);
  } else {
    ThrowRdbFault("invalid string encoding");
  }
}

// LZF: literal bytes, and references into a window of what was written before. liblzf needs the
// whole string in memory.
void RdbDecoder::Decompress(std::uint64_t compressed_size, std::uint64_t size,
                            const OnPiece& on_piece) {
  const auto require = [](bool holds) {
    if (!holds) ThrowRdbFault("invalid compressed string");
  };
  const std::uint64_t begin = input_.position();
  std::string text;
  std::uint64_t passed_on = 0;
  while (input_.position() - begin < compressed_size) {
    const std::uint8_t control = Byte();
    if (control < 32) {
      const std::size_t end = text.size() + control + 1;
      while (text.size() < end) text += TakeSome(end - text.size());
    } else {
      std::size_t length = control >> 5;
      if (length == 7) length += Byte();
      const std::size_t distance = ((control & 0x1fU) << 8 | Byte()) + 1;
      require(distance <= text.size());
      for (length += 2; length > 0; --length) text.push_back(text[text.size() - distance]);
    }
    require(passed_on + text.size() <= size);
    if (text.size() >= kPieceBytes + kLzfWindowBytes) {
      on_piece(std::string_view(text).substr(0, kPieceBytes));
      text.erase(0, kPieceBytes);
      passed_on += kPieceBytes;
    }
  }
  require(input_.position() - begin == compressed_size && passed_on + text.size() == size);
  on_piece(text);
}

}  // namespace seshat
