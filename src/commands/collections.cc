#include "collections.h"

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <cstdlib>
#include <limits>
#include <utility>

#include "seshat/commands/argument_reading.h"

namespace seshat {

std::uint64_t ToScanCursor(std::string_view text) {
  const std::string terminated(text);
  char* end = nullptr;
  errno = 0;
  const std::uint64_t cursor = std::strtoull(terminated.c_str(), &end, 10);
  if (std::isspace(static_cast<unsigned char>(terminated[0])) != 0 || *end != '\0' ||
      errno == ERANGE) {
    ThrowError("ERR invalid cursor");
  }
  return cursor;
}

ScanOptions ToScanOptions(const Transaction& txn, Arguments options, ScanOf of) {
  ScanOptions scan;
  for (OptionCursor cursor(options, 0); !cursor.empty();) {
    if (cursor.Take("count", 1)) {
      scan.count = static_cast<std::uint64_t>(AtLeast(1, cursor.NextInteger(), kSyntaxErrorText));
    } else if (of == ScanOf::kKeys && cursor.Take("type", 1)) {
      scan.type = cursor.Next();
    } else if (txn.IsRedis74() && cursor.Take("novalues")) {
      if (of != ScanOf::kHash) ThrowError("ERR NOVALUES option can only be used in HSCAN");
      scan.with_values = false;
    } else if (txn.IsRedis74() && of == ScanOf::kSortedSet && cursor.Take("noscores")) {
      scan.with_values = false;
    } else {
      cursor.Expect("match", 1);
      scan.pattern = cursor.Next();
    }
  }
  return scan;
}

Reply ScanReply(std::uint64_t cursor, std::vector<Reply> items) {
  return Reply::Array({Reply::Bulk(std::to_string(cursor)), Reply::Array(std::move(items))});
}

bool StoresNothing(Arguments args) {
  return std::ranges::none_of(args.subspan(2), [](std::string_view word) {
    return EqualsIgnoringCase(word, "store") || EqualsIgnoringCase(word, "storedist");
  });
}

std::vector<Reply> RoomForItems(std::uint64_t count) {
  constexpr std::uint64_t kUnchargedItemsMax = 1024;
  std::vector<Reply> items;
  items.reserve(std::min(count, kUnchargedItemsMax));
  return items;
}

IndexRange ToElementRange(std::int64_t start, std::int64_t stop, std::uint64_t count) {
  const auto size = static_cast<std::int64_t>(count);
  const std::int64_t begin = std::clamp<std::int64_t>(start < 0 ? size + start : start, 0, size);
  const std::int64_t end = std::min(stop < 0 ? size + stop : stop, size - 1) + 1;
  return {static_cast<std::uint64_t>(begin), static_cast<std::uint64_t>(std::max(begin, end))};
}

void CheckCanBeNegated(std::int64_t number) {
  if (number != std::numeric_limits<std::int64_t>::min()) return;
  ThrowError(
      "ERR value is out of range, value must between -9223372036854775807 and "
      "9223372036854775807");
}

PickOptions ToPickOptions(Arguments options, std::string_view with_values) {
  constexpr std::int64_t kMax = std::numeric_limits<std::int64_t>::max();
  if (options.empty()) return {};
  if (with_values.empty() && options.size() > 1) ThrowSyntaxError();
  const PickOptions picks{
      .has_count = true, .count = ToInteger(options[0]), .with_values = options.size() > 1};
  CheckCanBeNegated(picks.count);
  if (options.size() > 2 || (picks.with_values && !EqualsIgnoringCase(options[1], with_values))) {
    ThrowSyntaxError();
  }
  if (picks.with_values && (picks.count < -kMax / 2 || picks.count > kMax / 2)) {
    ThrowError("ERR value is out of range");
  }
  return picks;
}

void PickElements(Transaction& txn, std::int64_t count, std::uint64_t size,
                  const std::function<void(std::uint64_t begin, std::uint64_t end)>& visit) {
  if (size == 0) return;
  if (count < 0) {
    const auto wanted = static_cast<std::uint64_t>(-count);
    // Elements may repeat, so the size of the collection does not bound the reply.
    constexpr std::uint64_t kItemBytes = 80;  // replay depends on it, so it is not sizeof(Reply)
    txn.CountReply(std::min(wanted, std::uint64_t{1} << 32) * kItemBytes, 0);
    for (std::uint64_t i = 0; i < wanted; ++i) {
      const std::uint64_t place = txn.random().Below(size);
      visit(place, place + 1);
    }
    return;
  }
  const auto wanted = static_cast<std::uint64_t>(count);
  if (wanted >= size) return visit(0, size);
  // Each set of places is as likely as any other. Source: Bentley and Floyd, "A sample of
  // brilliance", CACM 1987.
  txn.Hold(0, wanted);
  std::set<std::uint64_t> places;
  for (std::uint64_t last = size - wanted; last < size; ++last) {
    if (!places.insert(txn.random().Below(last + 1)).second) places.insert(last);
  }
  for (std::uint64_t place : places) visit(place, place + 1);
}

Reply PickReply(const PickOptions& options, std::vector<Reply> items) {
  if (!options.has_count) return items.empty() ? Reply::Null() : std::move(items[0]);
  return options.with_values ? Reply::Pairs(std::move(items)) : Reply::Array(std::move(items));
}

}  // namespace seshat
