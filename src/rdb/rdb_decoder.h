// RdbDecoder: the numbers and strings that RDB files are made of.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "seshat/rdb/byte_input.h"
#include "seshat/rdb/rdb_visitor.h"

namespace seshat {

// Thrown within this layer, and returned from it as an Error.
struct RdbFault {
  std::string reason = {};
};

[[noreturn]] void ThrowRdbFault(std::string reason);

// Every call throws RdbFault for bytes that do not fit. Threads: owned by its user.
class RdbDecoder {
 public:
  using OnPiece = std::function<void(std::string_view)>;

  RdbDecoder(ByteInput& input, std::uint64_t string_bytes_max, RdbVisitor& visitor)
      : input_(input), string_bytes_max_(string_bytes_max), visitor_(visitor) {}

  std::uint8_t Byte() { return static_cast<std::uint8_t>(TakeSome(1)[0]); }
  std::string Bytes(std::uint64_t count);
  // Little-endian, with a sign. Pre: 1 <= bytes <= 8.
  std::int64_t Integer(std::size_t bytes);
  std::uint64_t Length() { return Length(Byte()); }
  std::string String();
  // A string of any size, in pieces of less than 1 MiB.
  void StringPieces(const OnPiece& on_piece) { Pieces(UINT64_MAX, on_piece); }
  void SkipString();

 private:
  // At least one byte, and at most `count`.
  std::string_view TakeSome(std::uint64_t count);
  std::uint64_t Length(std::uint8_t first);
  void Pieces(std::uint64_t bytes_max, const OnPiece& on_piece);
  void Decompress(std::uint64_t compressed_size, std::uint64_t size, const OnPiece& on_piece);

  ByteInput& input_;
  const std::uint64_t string_bytes_max_;
  RdbVisitor& visitor_;
};

}  // namespace seshat
