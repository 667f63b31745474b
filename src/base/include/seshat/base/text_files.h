// Small files that people write by hand, however their editor saved them.
#pragma once

#include <string>
#include <string_view>

#include "seshat/base/error.h"

namespace seshat {

// Errors: kIo naming the file; kInvalidArgument beyond 1 MiB.
Result<std::string> ReadWholeFile(const std::string& file);

// Removes a byte order mark, and converts UTF-16, which Windows PowerShell writes.
std::string DecodeByOrderMark(std::string bytes);

// The file, decoded as above, with "\n" or "\r\n" at the end of its lines.
// Errors: as ReadWholeFile; kInvalidArgument if it is not text.
Result<std::string> ReadTextFile(const std::string& file);

// Names a character in `line` that comes from a word processor or a web page, and says what to type
// instead. Empty: there is none.
std::string_view ExplainLookAlike(std::string_view line);

}  // namespace seshat
