// Building blocks for the replies and arguments of the commands that a node answers itself.
#pragma once

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/ascii_case.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {

inline Reply IntegerReply(std::uint64_t count) {
  return Reply::Integer(static_cast<std::int64_t>(count));
}

// A bulk string for each text.
template <typename Texts>
std::vector<Reply> BulkItems(const Texts& texts) {
  std::vector<Reply> items;
  for (std::string_view text : texts) items.push_back(Reply::Bulk(std::string(text)));
  return items;
}

struct NamedReply {
  NamedReply(std::string_view key, Reply reply) : name(key), value(std::move(reply)) {}
  NamedReply(std::string_view key, std::string_view text)
      : NamedReply(key, Reply::Bulk(std::string(text))) {}

  std::string_view name;
  Reply value;
};

// Returns `map` with `entries` appended.
inline Reply MapReply(std::initializer_list<NamedReply> entries, Reply map = Reply::Map({})) {
  for (const NamedReply& entry : entries) {
    map.items.push_back(Reply::Bulk(std::string(entry.name)));
    map.items.push_back(entry.value);
  }
  return map;
}

inline Reply WrongSubcommand(std::string_view command, std::string_view subcommand) {
  return ErrorQuoting("ERR unknown subcommand or wrong number of arguments for '" +
                      std::string(QuotableText(subcommand)) + "'. Try " + std::string(command) +
                      " HELP.");
}

inline std::string InLowerCase(std::string_view text) {
  std::string lower(text);
  std::ranges::transform(lower, lower.begin(), ToLower);
  return lower;
}

}  // namespace seshat
