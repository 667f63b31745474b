#include "json_scanner.h"

#include <utf8cpp/utf8/unchecked.h>

#include <bit>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <iterator>

#include "seshat/base/ascii_case.h"
#include "seshat/base/number_text.h"
#include "seshat/types/json_value.h"

namespace seshat {
namespace {

bool IsSurrogate(char32_t code) {
  return code >= 0xd800 && code <= 0xdfff;
}

template <typename T>
bool FitsNumber(std::string_view text, T& number) {
  return std::from_chars(text.data(), text.data() + text.size(), number).ec == std::errc();
}

}  // namespace

char32_t JsonScanner::ReadMultibyte() {
  const int size = std::countl_one(static_cast<unsigned char>(Peek()));
  const std::string_view bytes = text_.substr(at_, static_cast<std::size_t>(size));
  if (bytes.empty() || !utf8::is_valid(bytes.begin(), bytes.end())) Fail("invalid UTF-8");
  at_ += bytes.size();
  return utf8::unchecked::peek_next(bytes.begin());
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
    utf8::unchecked::append(code, std::back_inserter(out));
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
