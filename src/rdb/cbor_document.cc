#include "cbor_document.h"

#include <fmt/format.h>

#include <array>
#include <bit>
#include <charconv>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <string>

#include "rdb_decoder.h"

namespace seshat {
namespace {

enum class CborMajor { kUnsigned, kNegative, kBytes, kText, kArray, kMap, kTag, kSimple };

struct CborHead {
  CborMajor major = CborMajor::kUnsigned;
  std::size_t argument_bytes = 0;
  std::uint64_t argument = 0;
};

// An array of little-endian numbers in a byte string.
struct TypedArray {
  enum Kind { kUnsigned, kSigned, kFloat, kBfloat };

  std::uint64_t tag = 0;
  Kind kind = kUnsigned;
  std::size_t element_bytes = 0;
};

constexpr TypedArray kTypedArrays[] = {
    {64, TypedArray::kUnsigned, 1}, {69, TypedArray::kUnsigned, 2},
    {70, TypedArray::kUnsigned, 4}, {71, TypedArray::kUnsigned, 8},
    {72, TypedArray::kSigned, 1},   {77, TypedArray::kSigned, 2},
    {78, TypedArray::kSigned, 4},   {79, TypedArray::kSigned, 8},
    {84, TypedArray::kFloat, 2},    {85, TypedArray::kFloat, 4},
    {86, TypedArray::kFloat, 8},    {0x10000, TypedArray::kBfloat, 2}};

// Bounds the recursion. Whoever parses the text applies the lower limit of a document.
constexpr int kCborDepthMax = 256;
constexpr std::size_t kConvertedPieceBytes = std::size_t{64} << 10;

void RequireValidCbor(bool holds) {
  if (!holds) ThrowRdbFault("invalid CBOR in a JSON document");
}

// IEEE 754, of 2, 4 or 8 bytes.
double FloatOfBits(std::uint64_t bits, std::size_t bytes) {
  if (bytes == 8) return std::bit_cast<double>(bits);
  if (bytes == 4) return std::bit_cast<float>(static_cast<std::uint32_t>(bits));
  const auto exponent = static_cast<int>(bits >> 10 & 31);
  const auto fraction = static_cast<double>(bits & 1023);
  if (exponent == 31) return HUGE_VAL;
  const double size =
      exponent == 0 ? std::ldexp(fraction, -24) : std::ldexp(1024 + fraction, exponent - 25);
  return bits >> 15 != 0 ? -size : size;
}

// Threads: owned by its user.
class CborConverter {
 public:
  CborConverter(std::string_view cbor, RdbVisitor& visitor) : rest_(cbor), visitor_(visitor) {}

  void Convert() {
    WriteValue(0);
    RequireValidCbor(rest_.empty());
    visitor_.OnStringPiece(text_);
  }

 private:
  std::string_view Take(std::uint64_t count);
  CborHead TakeHead();
  std::string_view TakeString(CborMajor major);
  void WriteValue(int depth);
  void WriteContainer(const CborHead& head, int depth);
  void WriteTypedArray(const TypedArray& type);
  void WriteString(std::string_view text);
  void WriteFloat(double number);
  void Write(std::string_view text);

  std::string_view rest_;
  RdbVisitor& visitor_;
  std::string text_;  // not passed on yet
};

std::string_view CborConverter::Take(std::uint64_t count) {
  RequireValidCbor(count <= rest_.size());
  const std::string_view taken = rest_.substr(0, count);
  rest_.remove_prefix(count);
  return taken;
}

CborHead CborConverter::TakeHead() {
  const auto first = static_cast<std::uint8_t>(Take(1)[0]);
  const unsigned info = first & 31U;
  RequireValidCbor(info < 28);  // Redis writes no indefinite lengths
  CborHead head{.major = static_cast<CborMajor>(first >> 5),
                .argument_bytes = info < 24 ? 0 : 1U << (info - 24),
                .argument = info < 24 ? info : 0};
  for (const char byte : Take(head.argument_bytes)) {
    head.argument = head.argument << 8 | static_cast<std::uint8_t>(byte);
  }
  return head;
}

std::string_view CborConverter::TakeString(CborMajor major) {
  const CborHead head = TakeHead();
  RequireValidCbor(head.major == major);
  return Take(head.argument);
}

void CborConverter::WriteValue(int depth) {
  const CborHead head = TakeHead();
  switch (head.major) {
    case CborMajor::kUnsigned:
      return Write(std::to_string(head.argument));
    case CborMajor::kNegative:
      RequireValidCbor(head.argument <= INT64_MAX);
      return Write(std::to_string(-1 - static_cast<std::int64_t>(head.argument)));
    case CborMajor::kText:
      return WriteString(Take(head.argument));
    case CborMajor::kArray:
    case CborMajor::kMap:
      return WriteContainer(head, depth + 1);
    case CborMajor::kSimple:
      if (head.argument_bytes > 1) {
        return WriteFloat(FloatOfBits(head.argument, head.argument_bytes));
      }
      RequireValidCbor(head.argument >= 20 && head.argument <= 22);
      return Write(std::array{"false", "true", "null"}[head.argument - 20]);
    case CborMajor::kTag:
      for (const TypedArray& type : kTypedArrays) {
        if (type.tag == head.argument) return WriteTypedArray(type);
      }
      [[fallthrough]];
    case CborMajor::kBytes:
      RequireValidCbor(false);
  }
}

void CborConverter::WriteContainer(const CborHead& head, int depth) {
  if (depth > kCborDepthMax) ThrowRdbFault("a JSON document is nested too deeply");
  const bool is_map = head.major == CborMajor::kMap;
  Write(is_map ? "{" : "[");
  for (std::uint64_t i = 0; i < head.argument; ++i) {
    if (i > 0) Write(",");
    if (is_map) {
      WriteString(TakeString(CborMajor::kText));
      Write(":");
    }
    WriteValue(depth);
  }
  Write(is_map ? "}" : "]");
}

void CborConverter::WriteTypedArray(const TypedArray& type) {
  const std::string_view bytes = TakeString(CborMajor::kBytes);
  const std::size_t width = type.element_bytes;
  RequireValidCbor(bytes.size() % width == 0);
  Write("[");
  for (std::size_t at = 0; at < bytes.size(); at += width) {
    if (at > 0) Write(",");
    std::uint64_t bits = 0;
    for (std::size_t i = 0; i < width; ++i) {
      bits |= std::uint64_t{static_cast<std::uint8_t>(bytes[at + i])} << 8 * i;
    }
    if (type.kind == TypedArray::kUnsigned) {
      Write(std::to_string(bits));
    } else if (type.kind == TypedArray::kSigned) {
      const std::size_t unused = 64 - 8 * width;
      Write(std::to_string(static_cast<std::int64_t>(bits << unused) >> unused));
    } else {
      WriteFloat(type.kind == TypedArray::kFloat ? FloatOfBits(bits, width)
                                                 : FloatOfBits(bits << 16, 4));
    }
  }
  Write("]");
}

void CborConverter::WriteString(std::string_view text) {
  Write("\"");
  for (const char& byte : text) {
    if (byte == '"' || byte == '\\') Write("\\");
    const unsigned code = static_cast<std::uint8_t>(byte);
    code < ' ' ? Write(fmt::format("\\u{:04x}", code)) : Write({&byte, 1});
  }
  Write("\"");
}

// The C++ standard fixes this text, so all replicas count the same size.
void CborConverter::WriteFloat(double number) {
  if (!std::isfinite(number)) return Write("null");  // as Redis shows it
  std::array<char, 32> buffer{};
  const std::string_view text(
      buffer.data(), std::to_chars(buffer.data(), buffer.data() + buffer.size(), number).ptr);
  Write(text);
  if (text.find_first_of(".e") == std::string_view::npos) Write(".0");
}

void CborConverter::Write(std::string_view text) {
  text_ += text;
  if (text_.size() < kConvertedPieceBytes) return;
  visitor_.OnStringPiece(text_);
  text_.clear();
}

}  // namespace

void ReadCborDocument(std::string_view cbor, RdbVisitor& visitor) {
  CborConverter(cbor, visitor).Convert();
}

}  // namespace seshat
