#include "json_scanner.h"

#include <bit>
#include <charconv>
#include <cmath>
#include <cstdint>

#include "seshat/base/ascii_case.h"
#include "seshat/base/number_text.h"
#include "seshat/types/json_value.h"

namespace seshat {
namespace {

bool IsSurrogate(char32_t code) {
  return code >= 0xd800 && code <= 0xdfff;
}

int Utf8Size(char32_t code) {
  return code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
}

void AppendUtf8(char32_t code, std::string& out) {
  constexpr char32_t kLeads[] = {0, 0xc0, 0xe0, 0xf0};
  int following = Utf8Size(code) - 1;
  out.push_back(static_cast<char>(kLeads[following] | code >> 6 * following));
  while (following-- > 0) out.push_back(static_cast<char>(0x80 | (code >> 6 * following & 0x3f)));
}

template <typename T>
bool FitsNumber(std::string_view text, T& number) {
  return std::from_chars(text.data(), text.data() + text.size(), number).ec == std::errc();
}

}  // namespace

char32_t JsonScanner::ReadMultibyte() {
  const auto lead = static_cast<unsigned char>(Peek());
  const int size = std::countl_one(lead);
  const std::string_view bytes = text_.substr(at_, static_cast<std::size_t>(size));
  bool is_valid = size > 1 && std::ssize(bytes) == size;
  char32_t code = lead & (0x7fU >> size);
  for (const char byte : bytes.substr(1)) {
    is_valid &= (byte & 0xc0) == 0x80;
    code = code << 6 | (byte & 0x3f);
  }
  if (!is_valid || Utf8Size(code) != size || IsSurrogate(code) || code > 0x10ffff) {
    Fail("invalid UTF-8");
  }
  at_ += bytes.size();
  return code;
}

char32_t JsonScanner::ReadHex(int digits) {
  char32_t code = 0;
  for (; digits > 0; --digits, ++at_) {
    const std::size_t digit = std::string_view("0123456789abcdef").find(ToLower(Peek()));
    if (digit == std::string_view::npos) Fail("invalid escape");
    code = code << 4 | static_cast<char32_t>(digit);
  }
  return code;
}

std::string_view JsonScanner::ReadDigits() {
  if (!AtDigit()) Fail("invalid number");
  const std::size_t begin = at_;
  while (AtDigit()) ++at_;
  return Since(begin);
}

void JsonScanner::ReadEscape(Escapes escapes, std::string& out) {
  constexpr std::string_view kLetters = "\"\\/bfnrt";
  constexpr std::string_view kMeanings = "\"\\/\b\f\n\r\t";
  if (const std::size_t known = kLetters.find(Peek()); known != std::string_view::npos) {
    ++at_;
    out.push_back(kMeanings[known]);
  } else if (Take("u")) {
    char32_t code = ReadHex(4);
    if (IsSurrogate(code)) {
      const char32_t low = code < 0xdc00 && Take("\\u") ? ReadHex(4) : 0;
      if (low < 0xdc00 || low > 0xdfff) Fail("lone surrogate in hex escape");
      code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
    }
    AppendUtf8(code, out);
  } else if (escapes == Escapes::kPath) {
    out.push_back(Take("'") ? '\'' : '\\');
  } else {
    Fail("invalid escape");
  }
}

std::string_view JsonScanner::ReadString(Escapes escapes, std::string& buffer) {
  const char quote = text_[at_++];
  buffer.clear();
  std::size_t begin = at_;
  for (char next = Peek(); next != quote; next = Peek()) {
    if (static_cast<unsigned char>(next) < ' ') {
      if (AtEnd()) Fail("EOF while parsing a string");
      if (escapes == Escapes::kJson) Fail("control character in a string");
    }
    if (next == '\\') {
      buffer.append(Since(begin));
      ++at_;
      ReadEscape(escapes, buffer);
      begin = at_;
    } else {
      ReadCharacter();
    }
  }
  const std::string_view last = Since(begin);
  ++at_;
  return buffer.empty() ? last : buffer.append(last);
}

void JsonScanner::ReadUnquoted(std::string& out) {
  if (AtNumber()) return ReadNumber(out);
  if (Take("null")) return EncodeJsonTag(JsonTag::kNull, out);
  if (Take("true")) return EncodeJsonTag(JsonTag::kTrue, out);
  if (Take("false")) return EncodeJsonTag(JsonTag::kFalse, out);
  Fail(AtEnd() ? "EOF while parsing a value" : "expected value");
}

void JsonScanner::ReadNumber(std::string& out) {
  const std::size_t begin = at_;
  Take("-");
  if (!Take("0")) ReadDigits();
  if (AtDigit()) Fail("invalid number");
  const std::size_t integer_end = at_;
  if (Take(".")) ReadDigits();
  if (Take("e") || Take("E")) {
    if (!Take("+")) Take("-");
    ReadDigits();
  }
  const std::string_view text = Since(begin);
  if (at_ == integer_end && text != "-0") {
    if (std::int64_t number = 0; FitsNumber(text, number)) return EncodeJsonInteger(number, out);
    if (std::uint64_t number = 0; FitsNumber(text, number)) return EncodeJsonUint64(number, out);
  }
  // Only the slower function tells an underflow from an overflow.
  double number = 0;
  if (!FitsNumber(text, number)) number = ScanDouble(std::string(text)).value;
  if (std::isinf(number)) throw JsonSyntaxError{"number out of range", begin};
  EncodeJsonDouble(number, out);
}

}  // namespace seshat
