#include "seshat/base/byte_text.h"

#include <absl/strings/escaping.h>
#include <fmt/format.h>

namespace seshat {

std::string ToHex(std::string_view bytes) {
  return absl::BytesToHexString({bytes.data(), bytes.size()});
}

std::string EscapeToAscii(std::string_view bytes, std::string_view reserved) {
  std::string text;
  for (const char byte : bytes) {
    if (byte >= ' ' && byte <= '~' && !reserved.contains(byte)) {
      text += byte;
    } else {
      text += fmt::format("\\x{:02x}", static_cast<unsigned char>(byte));
    }
  }
  return text;
}

std::string AsciiExcerpt(std::string_view bytes, std::size_t bytes_max) {
  const std::string text = EscapeToAscii(bytes.substr(0, bytes_max), "\\\"");
  return bytes.size() <= bytes_max ? text : fmt::format("{}... ({} bytes)", text, bytes.size());
}

std::string EscapeUserText(std::string_view bytes, std::string_view kept) {
  std::string text;
  std::size_t done = 0;
  const auto escape_up_to = [&](std::size_t end) {
    const std::string quoted = fmt::format("{:?}", bytes.substr(done, end - done));
    text.append(quoted, 1, quoted.size() - 2);
  };
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    const auto byte = static_cast<unsigned char>(bytes[i]);
    const bool is_invisible_latin1 = (byte >= 0x80 && byte <= 0xa0) || byte == 0xad;
    if (is_invisible_latin1 && i > 0 && bytes[i - 1] == '\xc2') {
      // fmt would show this character of two bytes like its second byte alone.
      escape_up_to(i - 1);
      text += fmt::format("\\u{:04x}", byte);
      done = i + 1;
    } else if (kept.contains(bytes[i])) {
      escape_up_to(i);
      text += bytes[i];
      done = i + 1;
    }
  }
  escape_up_to(bytes.size());
  return text;
}

}  // namespace seshat
