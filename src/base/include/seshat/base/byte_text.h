// Arbitrary bytes as text that is safe in a log, a message or a page.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace seshat {

// Two lowercase digits for each byte.
std::string ToHex(std::string_view bytes);

// Printable ASCII stays as it is, except for the bytes in `reserved`. Others become \xNN.
std::string EscapeToAscii(std::string_view bytes, std::string_view reserved = "\\");

// EscapeToAscii for a place between quotes. What exceeds `bytes_max` is replaced by the whole size.
std::string AsciiExcerpt(std::string_view bytes, std::size_t bytes_max);

// Escapes invalid UTF-8, control characters, backslashes and quotes as in a C string.
// `kept`: those of quote, backslash and newline that stay as they are.
std::string EscapeUserText(std::string_view bytes, std::string_view kept = {});

}  // namespace seshat
