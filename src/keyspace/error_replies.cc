#include "seshat/keyspace/error_replies.h"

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

std::string_view QuotableText(std::string_view text) {
  return text.substr(0, text.find('\0'));
}

}  // namespace seshat
