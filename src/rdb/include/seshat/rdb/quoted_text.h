// Key names and other bytes of users, as messages show them.
#pragma once

#include <string>
#include <string_view>

namespace seshat {

// Printable ASCII, with \xHH for other bytes and for backslashes. Long text is shortened.
std::string EscapedText(std::string_view bytes);

// The same in double quotes, as redis-cli reads it.
std::string QuotedText(std::string_view bytes);

}  // namespace seshat
