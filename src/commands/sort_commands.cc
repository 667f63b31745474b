// SORT and SORT_RO. Source: Redis 7.0, sort.c.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

#include "collections.h"
#include "command_groups.h"
#include "seshat/base/number_text.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/types/hash.h"
#include "seshat/types/list.h"
#include "seshat/types/sorted_set.h"
#include "seshat/types/string_value.h"

namespace seshat {
namespace {

struct SortOptions {
  bool is_descending = false;
  bool is_alphabetic = false;
  bool is_unsorted = false;  // BY a word without a place for the element
  std::string_view by = {};  // empty: the element itself
  std::int64_t offset = 0;
  std::int64_t count = -1;  // negative: all
  std::vector<std::string_view> gets = {};
  std::optional<std::string_view> destination = {};
};

SortOptions ToSortOptions(Arguments options, bool may_store) {
  SortOptions sort;
  for (OptionCursor cursor(options, 0); !cursor.empty();) {
    if (const bool is_descending = cursor.Take("desc"); is_descending || cursor.Take("asc")) {
      sort.is_descending = is_descending;
    } else if (cursor.Take("limit", 2)) {
      sort.offset = cursor.NextInteger();
      sort.count = cursor.NextInteger();
    } else if (cursor.Take("by", 1)) {
      sort.by = cursor.Next();
      sort.is_unsorted = sort.is_unsorted || !sort.by.contains('*');
    } else if (cursor.Take("get", 1)) {
      sort.gets.push_back(cursor.Next());
    } else if (may_store && cursor.Take("store", 1)) {
      sort.destination = cursor.Next();
    } else if (!cursor.TakeFlags({{"alpha", &sort.is_alphabetic}})) {
      ThrowSyntaxError();
    }
  }
  return sort;
}

// The string, or the field of a hash, that `pattern` names when the element stands for its `*`.
std::optional<std::string> LookUp(Transaction& txn, std::string_view pattern,
                                  std::string_view element) {
  if (pattern == "#") {
    txn.CountReply(element.size());
    return std::string(element);
  }
  const std::size_t star = pattern.find('*');
  if (star == std::string_view::npos) return std::nullopt;
  const std::size_t arrow = pattern.find("->", star);
  const bool has_field = arrow != std::string_view::npos && arrow + 2 < pattern.size();
  std::string key(has_field ? pattern.substr(0, arrow) : pattern);
  key.replace(star, 1, element);
  Row* const row = txn.Find(key);
  const ValueType type = has_field ? ValueType::kHash : ValueType::kString;
  if (row == nullptr || ReadHead(row->bytes).type != type) return std::nullopt;
  if (!has_field) return StringValue(txn, key, row).ReadAll();
  const Hash hash(txn, key);
  const std::optional<std::string_view> value = hash.Get(pattern.substr(arrow + 2));
  if (!value) return std::nullopt;
  txn.CountReply(value->size());
  return std::string(*value);
}

struct Element {
  std::string text = {};
  std::optional<std::string> weight = {};  // with BY: what it is compared by
  double score = 0;                        // the same as a number
  std::size_t place = 0;
};

using Source = std::variant<List, Set, SortedSet>;

Source Open(Transaction& txn, std::string_view key) {
  const Row* const row = txn.Find(key);
  const ValueType type = row == nullptr ? ValueType::kList : ReadHead(row->bytes).type;
  if (type == ValueType::kSet) return Set(txn, key);
  if (type == ValueType::kSortedSet) return SortedSet(txn, key);
  return List(txn, key);
}

// Calls `visit` for the elements in the places [begin, end), counted from the other end if that is
// asked for; a set has only one.
void Visit(Source& source, std::uint64_t begin, std::uint64_t end, bool from_the_end,
           const std::function<void(std::string_view)>& visit) {
  if (begin >= end) return;
  if (const auto* const set = std::get_if<Set>(&source)) {
    set->Visit(begin, end, [&](std::string_view member, std::string_view) { visit(member); });
  } else if (auto* const sorted = std::get_if<SortedSet>(&source)) {
    const std::uint64_t size = sorted->Count();
    sorted->Visit(from_the_end ? RankRange(size - end, size - begin) : RankRange(begin, end),
                  from_the_end ? Direction::kDescending : Direction::kAscending,
                  [&](std::string_view member, double) { return visit(member), true; });
  } else {
    std::get<List>(source).Visit(
        {from_the_end ? ListEnd::kRight : ListEnd::kLeft, begin},
        [&](std::string_view element) { return visit(element), ++begin < end; });
  }
}

void SortElements(Transaction& txn, const SortOptions& sort, std::vector<Element>& elements) {
  bool are_numbers = true;
  for (std::size_t i = 0; i < elements.size(); ++i) {
    Element& element = elements[i];
    element.place = i;
    if (!sort.by.empty()) element.weight = LookUp(txn, sort.by, element.text);
    if (sort.is_alphabetic || (!sort.by.empty() && !element.weight)) continue;
    const std::string& number = element.weight ? *element.weight : element.text;
    const auto [score, size, is_out_of_range] = ScanDouble(number);
    element.score = score;
    are_numbers = are_numbers && number[size] == '\0' && !is_out_of_range && !std::isnan(score);
  }
  if (!are_numbers) ThrowError("ERR One or more scores can't be converted into double");
  const auto is_less = [&](const Element& a, const Element& b) {
    if (!sort.is_alphabetic) return std::tie(a.score, a.text) < std::tie(b.score, b.text);
    return sort.by.empty() ? a.text < b.text : a.weight < b.weight;
  };
  // Equal ones keep their order, so that what SORT stores is the same on every replica.
  std::ranges::sort(elements, [&](const Element& a, const Element& b) {
    if (is_less(a, b)) return !sort.is_descending;
    if (is_less(b, a)) return sort.is_descending;
    return a.place < b.place;
  });
}

// Everything that is read counts as part of the reply, so that memory is bounded.
std::vector<Reply> Sorted(Transaction& txn, std::string_view key, SortOptions sort) {
  Source source = Open(txn, key);
  if (const auto* const set = std::get_if<Set>(&source); set != nullptr && sort.is_unsorted) {
    // Small sets of integers come in their order, and what is stored always has one.
    sort.is_unsorted = set->is_large() && !sort.destination;
    sort.is_alphabetic = sort.destination.has_value();
    sort.is_descending = sort.is_descending && sort.destination;
    sort.by = {};
  }
  const auto size = static_cast<std::int64_t>(
      std::visit([](const auto& collection) { return collection.Count(); }, source));
  const std::int64_t begin = std::clamp<std::int64_t>(sort.offset, 0, size);
  const std::int64_t end = sort.count < 0 ? size : begin + std::min(sort.count, size - begin);

  std::vector<Element> elements;
  Visit(source, static_cast<std::uint64_t>(sort.is_unsorted ? begin : 0),
        static_cast<std::uint64_t>(sort.is_unsorted ? end : size),
        sort.is_unsorted && sort.is_descending, [&](std::string_view element) {
          txn.CountReply(element.size());
          elements.push_back({.text = std::string(element)});
        });
  if (!sort.is_unsorted) {
    SortElements(txn, sort, elements);
    elements.resize(static_cast<std::size_t>(end));
    elements.erase(elements.begin(), elements.begin() + begin);
  }

  std::vector<Reply> results;
  for (Element& element : elements) {
    for (std::string_view pattern : sort.gets) {
      std::optional<std::string> found = LookUp(txn, pattern, element.text);
      if (!found) txn.Hold(0);
      results.push_back(found ? Reply::Bulk(*std::move(found)) : Reply::Null());
    }
    if (!sort.gets.empty()) continue;
    txn.Hold(0);
    results.push_back(Reply::Bulk(std::move(element.text)));
  }
  return results;
}

template <bool kMayStore>
Reply Sort(Transaction& txn, Arguments args) {
  const SortOptions options = ToSortOptions(args.subspan(2), kMayStore);
  std::vector<Reply> results = Sorted(txn, args[1], options);
  if (!options.destination) return Reply::Array(std::move(results));
  if (!results.empty()) txn.CheckKeySize(*options.destination);
  txn.event_names() = {.name = "sortstore", .removal = "del"};
  txn.Delete(*options.destination);
  List list(txn, *options.destination);
  for (const Reply& result : results) list.Insert({ListEnd::kRight, 0}, result.text);
  return Reply::Integer(static_cast<std::int64_t>(results.size()));
}

// The last STORE counts. Below feature level 3, its key is also read as an option.
template <bool kIsBeforeLevel3>
std::vector<std::string_view> KeysOfSort(Arguments args) {
  std::vector<std::string_view> keys = {args[1]};
  for (OptionCursor cursor(args, 2); !cursor.empty();) {
    if (cursor.Take("store", 1)) {
      keys = {args[1], kIsBeforeLevel3 ? cursor.rest()[0] : cursor.Next()};
    } else {
      cursor.Skip({{"limit", 2}, {"get", 1}, {"by", 1}});
    }
  }
  return keys;
}

// The slots of the keys that BY and GET may read.
SlotSet SlotsOfPatterns(Arguments args) {
  SlotSet slots;
  for (OptionCursor cursor(args, 2); !cursor.empty(); cursor.Skip()) {
    while (cursor.Take("by", 1) || cursor.Take("get", 1)) {
      const std::string_view pattern = cursor.rest()[0];
      if (pattern.contains('*')) slots.Add(SlotsOfPrefix(pattern.substr(0, pattern.find('*'))));
    }
  }
  return slots;
}

std::string_view PatternsDenied(Arguments args) {
  for (OptionCursor cursor(args, 2); !cursor.empty();) {
    if (cursor.Take("get", 1))
      return "ERR GET option of SORT denied due to insufficient ACL permissions.";
    if (!cursor.Take("by", 1)) {
      cursor.Skip({{"limit", 2}, {"store", 1}});
    } else if (cursor.Next().contains('*')) {
      return "ERR BY option of SORT denied due to insufficient ACL permissions.";
    }
  }
  return {};
}

}  // namespace

std::span<const CommandSpec> SortCommands() {
  constexpr auto kCategories =
      AclCategory::kSet | AclCategory::kSortedSet | AclCategory::kList | AclCategory::kDangerous;
  constexpr DataPolicy kReading{.slots = SlotsOfPatterns, .other_keys_error = PatternsDenied};
  constexpr DataPolicy kStoring{.slots = SlotsOfPatterns,
                                .keys_before_level3 = KeysOfSort<true>,
                                .only_reads = StoresNothing,
                                .other_keys_error = PatternsDenied};

  static constexpr CommandSpec kCommands[] = {
      {"sort", -2, kGrows, kCategories, {1, 1, 1}, Sort<true>, {}, kStoring, KeysOfSort<false>},
      {"sort_ro", -2, kReads, kCategories, {1, 1, 1}, Sort<false>, {}, kReading},
  };
  return kCommands;
}

}  // namespace seshat
