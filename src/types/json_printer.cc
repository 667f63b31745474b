#include "seshat/types/json_printer.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <utility>

namespace seshat {

void JsonPrinter::CountUpTo(std::size_t size) {
  txn_.CountReply(size - counted_bytes_, 0);
  work_.SpendOnText(size - counted_bytes_);
  counted_bytes_ = size;
}

// Brackets, commas and quotes bypass it, and count with the next call.
void JsonPrinter::Append(std::string_view text) {
  constexpr std::size_t kUncountedBytesMax = 4096;
  const std::size_t size = out_.size() + text.size();
  if (size > counted_bytes_ + kUncountedBytesMax) CountUpTo(size);
  if (!text.empty()) out_.append(text);
}

std::string JsonPrinter::Finish() {
  CountUpTo(out_.size());
  return std::move(out_);
}

void JsonPrinter::BreakLine() {
  Append(layout_.newline);
  if (layout_.indent.empty()) return;
  work_.Spend(static_cast<std::uint64_t>(depth_));
  for (int i = 0; i < depth_; ++i) Append(layout_.indent);
}

void JsonPrinter::Open(char bracket) {
  out_.push_back(bracket);
  depth_max_ = std::max(depth_max_, ++depth_);
  has_children_ = false;
}

void JsonPrinter::BeginChild() {
  if (std::exchange(has_children_, true)) out_.push_back(',');
  BreakLine();
}

void JsonPrinter::BeginMember(std::string_view name) {
  BeginChild();
  PrintString(name);
  out_.push_back(':');
  Append(layout_.space);
}

void JsonPrinter::Close(char bracket) {
  --depth_;
  if (std::exchange(has_children_, true)) BreakLine();
  out_.push_back(bracket);
}

void JsonPrinter::PrintString(std::string_view text) {
  constexpr std::string_view kEscaped = "\"\\\b\f\n\r\t";
  constexpr std::string_view kLetters = "\"\\bfnrt";
  constexpr std::string_view kHex = "0123456789abcdef";
  work_.Spend(1);
  out_.push_back('"');
  std::size_t begin = 0;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const auto byte = static_cast<unsigned char>(text[i]);
    if (byte >= ' ' && byte != '"' && byte != '\\') continue;
    work_.Spend(1);
    Append(text.substr(begin, i - begin));
    begin = i + 1;
    if (const std::size_t known = kEscaped.find(text[i]); known != std::string_view::npos) {
      out_.append({'\\', kLetters[known]});
    } else {
      out_.append({'\\', 'u', '0', '0', kHex[byte >> 4], kHex[byte & 15]});
    }
  }
  Append(text.substr(begin));
  out_.push_back('"');
}

// The fewest digits that read back as `number`. The C++ standard fixes them, whatever the library.
// There is always a point or an exponent, so that the text does not become an integer.
void JsonPrinter::PrintDouble(double number) {
  work_.Spend(8);
  const double size = std::abs(number);
  const bool is_fixed = size == 0 || (size >= 1e-5 && size < 1e16);
  std::array<char, 32> buffer;
  const auto format = is_fixed ? std::chars_format::fixed : std::chars_format::scientific;
  const std::string_view text(
      buffer.data(),
      std::to_chars(buffer.data(), buffer.data() + buffer.size(), number, format).ptr);
  if (is_fixed) {
    Append(text);
    if (!text.contains('.')) Append(".0");
    return;
  }
  const std::size_t sign = text.find('e') + 1;
  Append(text.substr(0, text[sign] == '-' ? sign + 1 : sign));
  Append(text.substr(text.find_first_not_of('0', sign + 1)));
}

JsonPrinter& JsonPrinter::Print(JsonValue value) {
  work_.Spend(2);
  if (value.is_string()) {
    PrintString(value.text());
  } else if (value.is_container()) {
    Open(value.is_object() ? '{' : '[');
    for (const auto& child : value.children()) {
      value.is_object() ? BeginMember(child.name) : BeginChild();
      Print(child.value);
    }
    Close(value.is_object() ? '}' : ']');
  } else if (value.is_double()) {
    PrintDouble(value.ToDouble());
  } else if (value.is_int64()) {
    Append(fmt::format_int(value.int64()).c_str());
  } else if (value.is_number()) {
    Append(fmt::format_int(value.uint64()).c_str());
  } else {
    Append(value.is_null() ? "null" : value.is_true() ? "true" : "false");
  }
  return *this;
}

JsonPrinter& JsonPrinter::PrintArray(std::span<const JsonValue> values) {
  Open('[');
  for (const JsonValue value : values) {
    BeginChild();
    Print(value);
  }
  Close(']');
  return *this;
}

}  // namespace seshat
