// Users' bytes as text for the console and for terminals.
#pragma once

#include <string>
#include <string_view>

namespace seshat {

// Escapes invalid UTF-8, control characters, backslashes and quotes as in a C string.
// `kept`: those of quote, backslash and newline that stay as they are.
std::string EscapeUserText(std::string_view bytes, std::string_view kept = {});

}  // namespace seshat
