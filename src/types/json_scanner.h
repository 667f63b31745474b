// JsonScanner: the tokens that JSON, its paths and their regular expressions share.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace seshat {

// Each parser catches it, and words the position in its own way.
struct JsonSyntaxError {
  std::string_view problem = {};  // a literal
  std::size_t offset = 0;
};

// Errors: throws JsonSyntaxError. Threads: a value type. Lifetime: of the text.
class JsonScanner {
 public:
  explicit JsonScanner(std::string_view text) : text_(text) {}

  std::size_t offset() const { return at_; }
  std::string_view Since(std::size_t begin) const { return text_.substr(begin, at_ - begin); }
  bool AtEnd() const { return at_ == text_.size(); }
  char Peek() const { return AtEnd() ? '\0' : text_[at_]; }
  bool AtDigit() const { return Peek() >= '0' && Peek() <= '9'; }
  bool AtNumber() const { return AtDigit() || Peek() == '-'; }
  [[noreturn]] void Fail(std::string_view problem) const { throw JsonSyntaxError{problem, at_}; }

  [[gnu::always_inline]] bool Take(std::string_view token) {
    if (Peek() != token[0] || (token.size() > 1 && !text_.substr(at_).starts_with(token)))
      return false;
    at_ += token.size();
    return true;
  }
  void SkipBlanks() {
    while (Peek() == ' ' || Peek() == '\n' || Peek() == '\r' || Peek() == '\t') ++at_;
  }
  [[gnu::always_inline]] bool TakeAfterBlanks(std::string_view token) {
    SkipBlanks();
    return Take(token);
  }
  // One code point of UTF-8.
  [[gnu::always_inline]] char32_t ReadCharacter() {
    const auto byte = static_cast<unsigned char>(Peek());
    if (byte >= 0x80) return ReadMultibyte();
    if (AtEnd()) Fail("unexpected end");
    ++at_;
    return byte;
  }
  char32_t ReadHex(int digits);
  std::string_view ReadDigits();  // at least one

  // In paths an unknown escape keeps its backslash, for regular expressions.
  enum class Escapes { kJson, kPath };
  // Pre: a quote is next. Lifetime: of the text and of `buffer`.
  std::string_view ReadString(Escapes escapes, std::string& buffer);
  // Appends the encoding of a number, true, false or null.
  void ReadUnquoted(std::string& out);

 private:
  char32_t ReadMultibyte();
  void ReadEscape(Escapes escapes, std::string& out);
  void ReadNumber(std::string& out);

  std::string_view text_;
  std::size_t at_ = 0;
};

}  // namespace seshat
