#include "seshat/rdb/quoted_text.h"

#include <fmt/format.h>

#include <cstddef>

namespace seshat {

std::string EscapedText(std::string_view bytes) {
  constexpr std::size_t kShownBytesMax = 256;
  std::string text;
  for (const char c : bytes.substr(0, kShownBytesMax)) {
    if (c >= 0x20 && c < 0x7f && c != '\\' && c != '"') {
      text.push_back(c);
    } else {
      text += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
    }
  }
  if (bytes.size() > kShownBytesMax) text += fmt::format("... ({} bytes)", bytes.size());
  return text;
}

std::string QuotedText(std::string_view bytes) {
  return '"' + EscapedText(bytes) + '"';
}

}  // namespace seshat
