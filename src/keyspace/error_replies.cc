#include "seshat/keyspace/error_replies.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace seshat {

Reply SyntaxError() {
  return Reply::Error(std::string(kSyntaxErrorText));
}

Reply NotAnInteger() {
  return Reply::Error(std::string(kNotAnIntegerText));
}

Reply WrongArity(std::string_view full_name) {
  std::string text = "ERR wrong number of arguments for '";
  text.append(full_name).append("' command");
  return Reply::Error(std::move(text));
}

std::optional<Reply> RefusalOfPattern(std::string_view pattern) {
  constexpr std::size_t kWildBytesMax = 512;
  const std::size_t wildcard = std::min(pattern.find_first_of("*["), pattern.size());
  if (pattern.size() - wildcard <= kWildBytesMax) return std::nullopt;
  return Reply::Error(fmt::format(
      "ERR this pattern may have at most {} bytes from its first '*' or '[' on", kWildBytesMax));
}

std::string_view QuotableText(std::string_view text) {
  return text.substr(0, text.find('\0'));
}

}  // namespace seshat
