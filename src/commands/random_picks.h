// What HRANDFIELD, SRANDMEMBER and ZRANDMEMBER have in common: how many elements, and which ones.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

#include "seshat/keyspace/transaction.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"

namespace seshat {

struct PickOptions {
  bool has_count = false;  // else the reply is one element and no array
  std::int64_t count = 1;  // that many different ones; negative: each is any
  bool with_values = false;
};

// Of the arguments behind the key: a count, and then `with_values`, a word in lower case, if the
// command has one.
PickOptions ToPickOptions(Arguments options, std::string_view with_values);

// Calls `visit` for the elements that `count` asks for: those in the places [begin, end) of `size`.
void PickElements(Transaction& txn, std::int64_t count, std::uint64_t size,
                  const std::function<void(std::uint64_t begin, std::uint64_t end)>& visit);

// `items` are the elements, each followed by its value if wanted.
Reply PickReply(const PickOptions& options, std::vector<Reply> items);

}  // namespace seshat
