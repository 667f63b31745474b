#include "random_picks.h"

#include <algorithm>
#include <limits>
#include <set>
#include <utility>

#include "seshat/commands/argument_reading.h"

namespace seshat {

PickOptions ToPickOptions(Arguments options, std::string_view with_values) {
  constexpr std::int64_t kMax = std::numeric_limits<std::int64_t>::max();
  if (options.empty()) return {};
  if (with_values.empty() && options.size() > 1) throw CommandError{SyntaxError()};
  const PickOptions picks{
      .has_count = true, .count = ToInteger(options[0]), .with_values = options.size() > 1};
  if (picks.count < -kMax) {
    throw CommandError{
        Reply::Error("ERR value is out of range, value must between -9223372036854775807 and "
                     "9223372036854775807")};
  }
  if (options.size() > 2 || (picks.with_values && !EqualsIgnoringCase(options[1], with_values))) {
    throw CommandError{SyntaxError()};
  }
  if (picks.with_values && (picks.count < -kMax / 2 || picks.count > kMax / 2)) {
    throw CommandError{Reply::Error("ERR value is out of range")};
  }
  return picks;
}

void PickElements(Transaction& txn, std::int64_t count, std::uint64_t size,
                  const std::function<void(std::uint64_t begin, std::uint64_t end)>& visit) {
  if (size == 0) return;
  if (count < 0) {
    const auto wanted = static_cast<std::uint64_t>(-count);
    // Elements may repeat, so the size of the collection does not bound the reply.
    txn.CountReply(std::min(wanted, std::uint64_t{1} << 32) * sizeof(Reply), 0);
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
