// What the commands on collections share: scans, ranges, random picks and differences.
#pragma once

#include <cstdint>
#include <functional>
#include <iterator>
#include <list>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/keyspace/transaction.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"
#include "seshat/types/string_value.h"

namespace seshat {

// Elements are ordered by their hashes, and a scan's cursor is the next hash. So a scan misses no
// element that stays, whatever is added and removed between two calls.
struct ScanOptions {
  std::uint64_t count = 10;
  std::string_view pattern = "*";
  std::optional<std::string_view> type = {};  // SCAN: of the keys that are wanted
  bool with_values = true;                    // HSCAN without NOVALUES, ZSCAN without NOSCORES
};

enum class ScanOf { kKeys, kHash, kSet, kSortedSet };

// Throws "invalid cursor".
std::uint64_t ToScanCursor(std::string_view text);
// Of the arguments behind the cursor.
ScanOptions ToScanOptions(const Transaction& txn, Arguments options, ScanOf of);
Reply ScanReply(std::uint64_t cursor, std::vector<Reply> items);

// Whether no argument of SORT or GEORADIUS behind the key could be an option that stores the
// result.
bool StoresNothing(Arguments args);

// An empty vector for a reply of about `count` items.
std::vector<Reply> RoomForItems(std::uint64_t count);

// The elements from `start` to `stop`, both included; negative numbers count from the end. Unlike
// in ToIndexRange, a `stop` before the first element selects nothing. Always begin <= end.
IndexRange ToElementRange(std::int64_t start, std::int64_t stop, std::uint64_t count);

// Throws Redis's error for the lowest integer.
void CheckCanBeNegated(std::int64_t number);

// HRANDFIELD, SRANDMEMBER and ZRANDMEMBER.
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

// For SDIFF and ZDIFF: removes the sets that are much smaller than the first, and returns their
// members. Looking up each member of the first set in many small sets would take quadratic time.
// Large sets are not read, because they could exceed the command's budget.
template <typename Collection>
std::set<std::string, std::less<>> TakeSmallSets(Transaction& txn, std::list<Collection>& sets) {
  std::set<std::string, std::less<>> members;
  const std::uint64_t count_max = sets.front().Count() / 8;
  for (auto other = std::next(sets.begin()); other != sets.end();) {
    if (other->Count() > count_max) {
      ++other;
      continue;
    }
    other->VisitWhile([&](std::string_view member, auto... /*score*/) {
      if (members.emplace(member).second) txn.Hold(member.size());
      return true;
    });
    other = sets.erase(other);
  }
  return members;
}

}  // namespace seshat
