// Error replies in Redis's own words, where several commands give them.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "seshat/resp/reply.h"

namespace seshat {

inline constexpr std::string_view kSyntaxErrorText = "ERR syntax error";
inline constexpr std::string_view kNotAnIntegerText = "ERR value is not an integer or out of range";

Reply SyntaxError();
Reply NotAnInteger();
Reply WrongArity(std::string_view full_name);  // ERR wrong number of arguments for ...

// For a glob pattern that is matched outside a CommandBudget. Matching one that is not refused
// takes time in proportion to the text.
std::optional<Reply> RefusalOfPattern(std::string_view pattern);

// What Redis shows of a client's bytes in an error: it prints them as a C string, so only up to
// the first zero byte.
std::string_view QuotableText(std::string_view text);

}  // namespace seshat
