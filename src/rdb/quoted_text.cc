#include "seshat/rdb/quoted_text.h"

#include "seshat/base/byte_text.h"

namespace seshat {

std::string EscapedText(std::string_view bytes) {
  return AsciiExcerpt(bytes, 256);
}

std::string QuotedText(std::string_view bytes) {
  return '"' + EscapedText(bytes) + '"';
}

}  // namespace seshat
