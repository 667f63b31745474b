#include "seshat/cross_shard/scattered_reads.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/random.h"
#include "seshat/clients/owned_arguments.h"
#include "seshat/cross_shard/shard_transaction.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/read_stage.h"
#include "shard_views.h"

namespace seshat {
namespace {

// Of the values in it.
std::size_t TextBytesOf(const Reply& reply) {
  std::size_t bytes = reply.text.size();
  for (const Reply& item : reply.items) bytes += TextBytesOf(item);
  return bytes;
}

// As a read, which no lock turns away. Only absent keys need the log.
Future<Reply> WatchInShard(const ShardCalls& calls, GroupId group, int database,
                           std::vector<std::string_view> watch) {
  Reply reply = co_await calls.Call(group, ForwardKind::kReads, watch, database);
  if (reply.IsNull()) reply = co_await calls.Call(group, ForwardKind::kWrites, watch, database);
  co_return reply;
}

Future<Reply> WatchInEachShard(const ShardCalls& calls, int database, Arguments arguments) {
  const Arguments keys = arguments.subspan(1);
  std::map<GroupId, std::vector<std::size_t>> shards;  // which of the keys each one has
  for (std::size_t i = 0; i < keys.size(); ++i) {
    shards[calls.table()->ShardOf(SlotOf(keys[i]))].push_back(i);
  }
  std::map<GroupId, Future<Reply>> parts;
  for (const auto& [group, places] : shards) {
    std::vector<std::string_view> watch(1, arguments[0]);
    for (const std::size_t place : places) watch.push_back(keys[place]);
    parts.emplace(group, WatchInShard(calls, group, database, std::move(watch)));
  }
  Reply revisions = Reply::Array(std::vector<Reply>(keys.size()));
  for (const auto& part : parts) {
    const Reply reply = co_await part.second;
    if (revisions.IsError()) continue;
    if (reply.IsError()) revisions = reply;
    const std::vector<std::size_t>& places = shards.at(part.first);
    for (std::size_t i = 0; i < std::min(places.size(), reply.items.size()); ++i) {
      revisions.items[places[i]] = reply.items[i];
    }
  }
  co_return revisions;
}

// The replies to kReadPart, added up.
// Threads: owned by the lane's executor.
class ReadParts {
 public:
  ReadParts(const ShardCalls& calls, const CommandSpec& spec, Arguments arguments, SlotSet wanted)
      : calls_(calls),
        merge_(spec.data.merge),
        arguments_(arguments),
        wanted_(std::move(wanted)),
        random_(calls.env().NextSeed()) {}

  Future<Reply> Read(int database) {
    std::vector<std::string_view> call(1, kReadPart);
    std::ranges::copy(arguments_, std::back_inserter(call));
    std::vector<Future<Reply>> parts;
    for (const auto& [group, scope] : calls_.table()->Split({.slots = wanted_})) {
      parts.push_back(calls_.Call(group, ForwardKind::kReads, call, database));
    }
    return Join(std::move(parts));
  }

  Future<Reply> Join(std::vector<Future<Reply>> parts) {
    for (const Future<Reply>& part : parts) SESHAT_CO_TRY(Add(co_await part));
    co_return Whole();
  }

 private:
  Reply Add(Reply part) {
    if (part.IsError()) return part;
    const std::optional<SlotSet> slots =
        part.items.size() == 3 ? SlotSet::Decode(part.items[0].text) : std::nullopt;
    if (!slots) return Unreadable("another node's answer does not decode");
    if (slots_.Overlaps(*slots)) return ReplyOf(TurnedAway::kElsewhere);
    slots_.Add(*slots);
    const auto keys = static_cast<std::uint64_t>(part.items[1].integer);
    keys_ += keys;
    Reply& reply = part.items[2];
    if (reply.type == Reply::Type::kBulkString && keys_ > 0 &&
        (picked_.IsNull() || random_.Below(keys_) < keys)) {
      picked_ = reply;
    }
    const std::ptrdiff_t earlier = std::ssize(listed_.items);
    std::ranges::move(reply.items, std::back_inserter(listed_.items));
    if (merge_ == Merge::kSortByKey) KeepFirstByName(earlier);
    const std::size_t bytes_max = calls_.env().options.reply_bytes_max;
    if (TextBytesOf(listed_) <= bytes_max) return Reply::Ok();
    listed_.items.clear();
    return Reply::Error(fmt::format(
        "ERR the reply would have more than {} bytes (limits.client_output_hard_bytes_max)",
        bytes_max));
  }

  // The first `earlier` entries are sorted, and so are the others.
  void KeepFirstByName(std::ptrdiff_t earlier) {
    std::vector<Reply>& entries = listed_.items;
    std::ranges::inplace_merge(entries, entries.begin() + earlier, {}, [](const Reply& entry) {
      return std::string_view(entry.items.empty() ? entry.text : entry.items[0].text);
    });
    std::size_t limit = entries.size();
    for (std::size_t i = 2; i + 1 < arguments_.size(); i += 2) {
      if (EqualsIgnoringCase(arguments_[i], "after")) continue;
      limit = static_cast<std::size_t>(ParseInteger(arguments_[i + 1]).value_or(0));
    }
    entries.resize(std::min(limit, entries.size()));
  }

  Reply Whole() {
    if (slots_ != wanted_) return ReplyOf(TurnedAway::kElsewhere);
    if (merge_ == Merge::kKeyCount) return Reply::Integer(static_cast<std::int64_t>(keys_));
    return std::move(merge_ == Merge::kPickOne ? picked_ : listed_);
  }

  const ShardCalls& calls_;
  const Merge merge_;
  const Arguments arguments_;
  const SlotSet wanted_;
  Random random_;
  SlotSet slots_;
  std::uint64_t keys_ = 0;
  Reply picked_;
  Reply listed_ = Reply::Array({});
};

// A cursor of SCAN has its slot above these bits, and a place within the slot in them.
constexpr int kCursorSlotShift = 32;

// The first cursor in a slot of `slots` behind `slot`.
std::optional<std::uint64_t> CursorBehind(Slot slot, const SlotSet& slots) {
  const SlotSet later = slots.Without({SlotRange{Slot(0), slot}});
  if (later.empty()) return std::nullopt;
  return std::uint64_t{later.begin()->first.value()} << kCursorSlotShift;
}

// A page never leaves its shard, so it is enough to move the cursors past the other slots.
Future<Reply> ScanPage(const ShardCalls& calls, const CommandSpec& spec, int database,
                       Arguments arguments, const SlotSet& slots) {
  constexpr std::uint64_t kBehindAllSlots = std::uint64_t{kSlotCount} << kCursorSlotShift;
  std::vector<std::string_view> call(arguments.begin(), arguments.end());
  std::string cursor;
  if (const SlotSet at = spec.data.slots(call); !slots.Contains(at)) {
    cursor = std::to_string(CursorBehind(at.begin()->first, slots).value_or(kBehindAllSlots));
    call[1] = cursor;
  }
  const SlotSet at = spec.data.slots(call);  // empty: any shard gives the error, or the end
  const GroupId group = at.empty() ? kFirstDataGroup : calls.table()->ShardOf(at.begin()->first);
  Reply page = co_await calls.Call(group, ForwardKind::kReads, call, database);
  if (page.items.size() != 2 || page.items[0].text == "0") co_return page;
  call[1] = page.items[0].text;
  if (const SlotSet next = spec.data.slots(call); !slots.Contains(next)) {
    page.items[0].text = std::to_string(CursorBehind(next.begin()->first, slots).value_or(0));
  }
  co_return page;
}

// Pre: the arguments are those of a valid SCAN.
std::int64_t CountOfScan(Arguments arguments) {
  std::int64_t count = 10;
  for (std::size_t i = 2; i + 1 < arguments.size(); i += 2) {
    if (EqualsIgnoringCase(arguments[i], "count"))
      count = ParseInteger(arguments[i + 1]).value_or(count);
  }
  return count;
}

// Whether a page has ended with its shard's slots, and not because it had visited COUNT keys.
bool EndsBeforeSlot(const Reply& page) {
  const std::int64_t cursor =
      page.items.size() == 2 ? ParseInteger(page.items[0].text).value_or(0) : 0;
  return cursor != 0 && cursor % (std::int64_t{1} << kCursorSlotShift) == 0;
}

// Joins pages, so that one call covers a database of fewer than COUNT keys, as in Redis.
Future<Reply> ScanSlots(const ShardCalls& calls, const CommandSpec& spec, int database,
                        Arguments arguments, const SlotSet& slots) {
  Reply page = co_await ScanPage(calls, spec, database, arguments, slots);
  while (EndsBeforeSlot(page)) {
    std::vector<Reply>& keys = page.items[1].items;
    const std::int64_t missing = CountOfScan(arguments) - std::ssize(keys);
    if (missing <= 0) break;
    const std::string count = std::to_string(missing);
    std::vector<std::string_view> call(arguments.begin(), arguments.end());
    call[1] = page.items[0].text;
    call.emplace_back("count");
    call.emplace_back(count);
    Reply next = co_await ScanPage(calls, spec, database, call, slots);
    // The client's next call gets that page, or its error.
    if (next.items.size() != 2 ||
        MemoryOf(page) + MemoryOf(next) > calls.env().options.reply_bytes_max)
      break;
    page.items[0] = std::move(next.items[0]);
    std::ranges::move(next.items[1].items, std::back_inserter(keys));
  }
  co_return page;
}

Future<Reply> ReadFromViews(const ShardCalls& calls, const CommandSpec& spec, Arguments arguments,
                            int database) {
  ShardViews views(calls);
  SESHAT_CO_TRY(ToReply(co_await views.Pin()));
  ReadParts parts(calls, spec, arguments, SlotSet::All());
  const Future<Reply> whole = parts.Join(views.Read(database, arguments));
  co_return co_await whole;
}

}  // namespace

bool IsScan(const CommandSpec& spec) {
  static const CommandSpec* const scan = DataCommandTable().Find("scan");
  return spec.run == scan->run;
}

bool ListsAllKeys(const CommandSpec& spec) {
  const Merge merge = spec.data.merge;
  return merge == Merge::kKeyCount || merge == Merge::kConcatenate || merge == Merge::kPickOne ||
         IsScan(spec);
}

bool ContinuesScan(const CommandSpec& spec, Arguments arguments) {
  return IsScan(spec) && arguments[1] != "0";
}

Future<Reply> Scatter(ShardCalls calls, const CommandSpec& spec, const DataCommand& command,
                      SlotSet slots) {
  const OwnedArguments arguments(command.arguments);
  const int database = command.database;
  if (spec.data.merge == Merge::kPerKey)
    co_return co_await WatchInEachShard(calls, database, arguments.view());
  if (IsScan(spec)) co_return co_await ScanSlots(calls, spec, database, arguments.view(), slots);
  const Merge merge = spec.data.merge;
  const bool may_pin = slots.IsAll() && !calls.env().options.reads_are_stale &&
                       calls.table()->state().feature_level >= kFeatureLevelKeptReplies;
  ReadParts parts(calls, spec, arguments.view(), std::move(slots));
  if (merge != Merge::kSortByKey || may_pin) {
    if (!may_pin || merge == Merge::kPickOne) {
      Reply whole = co_await parts.Read(database);
      // A key that RANDOMKEY has found existed at that instant, but it may miss one that moves.
      if (!may_pin || !whole.IsNull()) co_return whole;
    }
    const Future<Reply> whole = ReadFromViews(calls, spec, arguments.view(), database);
    co_return co_await whole;
  }

  ShardTransaction locks(calls.Bypassing(), kFirstDataGroup, /*needs_room=*/false);
  SESHAT_CO_TRY(ToReply(co_await locks.LockAll()));
  Reply whole = co_await parts.Read(database);
  Reply end = ToReply(co_await locks.Commit());
  co_return end.IsError() ? AsNotApplied(std::move(end)) : std::move(whole);
}

}  // namespace seshat
