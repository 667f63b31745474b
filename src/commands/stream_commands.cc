// Commands on the entries of streams. Source: Redis 7.0, t_stream.c.
#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "command_groups.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/types/consumer_group.h"
#include "seshat/types/stream.h"
#include "seshat/types/stream_counts.h"
#include "stream_references.h"

namespace seshat {
namespace {

// Who trims a stream to about a length or an id lets go only whole blocks of it, so that most calls
// have nothing to do. Redis's stream-node-max-entries and -bytes, and its limit for one call.
constexpr std::uint64_t kBlockEntries = 100;
constexpr std::uint64_t kBlockBytes = 4096;
constexpr std::int64_t kTrimmedMax = 100 * kBlockEntries;

struct TrimOptions {
  std::optional<std::int64_t> length = {};  // MAXLEN
  std::optional<StreamId> lowest_id = {};   // MINID
  bool is_exact = true;                     // without ~
  std::optional<std::int64_t> limit = {};   // LIMIT; 0: none
  std::optional<ReferencePolicy> references = {};

  bool AreGiven() const { return length || lowest_id; }
};

// False: the next argument is not an option about trimming.
bool TakeTrimOption(Transaction& txn, OptionCursor& cursor, TrimOptions& options) {
  if (TakeReferencePolicy(txn, cursor, options.references)) return true;
  if (cursor.Take("limit", 1)) {
    options.limit = AtLeast(0, cursor.NextInteger(), "ERR The LIMIT argument must be >= 0.");
    return true;
  }
  const bool by_length = cursor.Take("maxlen", 1);
  if (!by_length && !cursor.Take("minid", 1)) return false;
  if (options.AreGiven()) {
    ThrowError("ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
  }
  options.is_exact = cursor.Take("=", 1) || !cursor.Take("~", 1);
  if (by_length) {
    options.length = AtLeast(0, cursor.NextInteger(), "ERR The MAXLEN argument must be >= 0.");
  } else {
    options.lowest_id = ToStreamId(cursor.Next());
  }
  return true;
}

void CheckLimit(const TrimOptions& options) {
  if (options.limit.value_or(0) != 0 && !options.AreGiven()) {
    ThrowError("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
  }
  if (options.limit && options.is_exact) {
    ThrowError("ERR syntax error, LIMIT cannot be used without the special ~ option");
  }
}

// How many of the first `count` entries are in whole blocks. Blocks are not stored: one ends after
// every 100th entry added, or at `count` if it has no room for the next entry. Pre: count < length.
std::uint64_t InWholeBlocks(const Stream& stream, std::uint64_t count, std::uint64_t length) {
  const std::uint64_t before = stream.state().added_count - length;
  const std::uint64_t whole = count - std::min(count, (before + count) % kBlockEntries);
  if (whole == count || !stream.AtLevel(kFeatureLevelResilient)) return whole;
  const StreamElements entries = stream.Elements(StreamPart::kEntries);
  return entries.HaveBytes(whole, count + 1, kBlockBytes) ? count : whole;
}

std::uint64_t Trim(Transaction& txn, Stream& stream, const TrimOptions& options) {
  StreamElements entries = stream.Elements(StreamPart::kEntries);
  const std::uint64_t length = entries.Count();
  std::uint64_t count = 0;
  if (options.length) {
    count = length - std::min(length, static_cast<std::uint64_t>(*options.length));
  } else if (options.lowest_id) {
    count = entries.CountBelow(BytesOf(*options.lowest_id));
  }
  std::uint64_t passed_max = UINT64_MAX;
  if (!options.is_exact && options.limit != 0) {
    const auto limit = static_cast<std::uint64_t>(options.limit.value_or(kTrimmedMax));
    count = std::min(count, limit);
    passed_max = std::max<std::uint64_t>(limit, kTrimmedMax);
  }
  if (options.references && options.references != ReferencePolicy::kKeep) {
    return TrimWithReferences(txn, stream, *options.references, count, options.lowest_id,
                              passed_max);
  }
  if (!options.is_exact && count < length) count = InWholeBlocks(stream, count, length);
  entries.EraseFirst(count);
  return count;
}

// --- Writing.

struct NewEntryOptions {
  TrimOptions trim = {};
  bool must_exist = false;          // NOMKSTREAM
  std::optional<StreamId> id = {};  // none: it follows from the time
  bool has_sequence = true;         // without "-*"
  Arguments fields = {};
};

NewEntryOptions ToAddOptions(Transaction& txn, Arguments args) {
  NewEntryOptions options;
  OptionCursor cursor(args, 2);
  while (TakeTrimOption(txn, cursor, options.trim) ||
         cursor.TakeFlags({{"nomkstream", &options.must_exist}})) {
  }
  if (!cursor.empty() && !cursor.Take("*")) {
    const std::string_view id = cursor.Next();
    const std::size_t dash = std::min(id.find('-'), id.size());
    options.has_sequence = id.substr(dash) != "-*";
    options.id = ToStreamId(options.has_sequence ? id : id.substr(0, dash));
  }
  CheckLimit(options.trim);
  options.fields = cursor.rest();
  if (cursor.empty() || options.fields.size() % 2 != 0) throw CommandError{WrongArity("xadd")};
  if (options.id == StreamId() && options.has_sequence) {
    ThrowError("ERR The ID specified in XADD must be greater than 0-0");
  }
  return options;
}

StreamId IdOfNewEntry(const NewEntryOptions& options, StreamId last_id, UnixMillis now) {
  if (last_id == kHighestStreamId) {
    ThrowError("ERR The stream has exhausted the last possible ID, unable to add more items");
  }
  const StreamId next = NextAfter(last_id);
  if (!options.id) return std::max(next, {.ms = static_cast<std::uint64_t>(now.value)});
  StreamId id = *options.id;
  if (!options.has_sequence && next.ms == id.ms) id = std::max(id, next);
  if (id > last_id) return id;
  ThrowError("ERR The ID specified in XADD is equal or smaller than the target stream top item");
}

Reply XAdd(Transaction& txn, Arguments args) {
  const NewEntryOptions options = ToAddOptions(txn, args);
  Stream stream(txn, args[1]);
  if (!stream.exists() && options.must_exist) return Reply::Null();
  const StreamId id = IdOfNewEntry(options, stream.state().last_id, txn.ToWall(txn.now()));
  if (!stream.exists()) stream.Create();
  stream.Add(id, options.fields);
  if (options.trim.AreGiven()) Trim(txn, stream, options.trim);
  return Reply::Bulk(TextOf(id));
}

Reply XTrim(Transaction& txn, Arguments args) {
  TrimOptions options;
  for (OptionCursor cursor(args, 2); !cursor.empty();) {
    if (!TakeTrimOption(txn, cursor, options)) ThrowSyntaxError();
  }
  if (!options.AreGiven() && options.limit.value_or(0) == 0) {
    ThrowError("ERR syntax error, XTRIM must be called with a trimming strategy");
  }
  CheckLimit(options);
  Stream stream(txn, args[1]);
  return Reply::Integer(static_cast<std::int64_t>(Trim(txn, stream, options)));
}

Reply XDel(Transaction& txn, Arguments args) {
  Stream stream(txn, args[1]);
  if (!stream.exists()) return Reply::Integer(0);
  std::vector<StreamId> ids;
  for (std::string_view id : args.subspan(2)) ids.push_back(ToStreamId(id));
  std::int64_t erased = 0;
  for (StreamId id : ids) erased += stream.Erase(id) ? 1 : 0;
  return Reply::Integer(erased);
}

Reply XSetId(Transaction& txn, Arguments args) {
  const StreamId id = ToStreamId(args[2]);
  std::optional<std::uint64_t> added_count;
  StreamId highest_deleted;
  for (OptionCursor cursor(args, 3); !cursor.empty();) {
    if (cursor.Take("entriesadded", 1)) {
      added_count = static_cast<std::uint64_t>(
          AtLeast(0, cursor.NextInteger(), "ERR entries_added must be positive"));
      continue;
    }
    cursor.Expect("maxdeletedid", 1);
    highest_deleted = ToStreamId(cursor.Next());
    if (id < highest_deleted) {
      ThrowError(
          "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
    }
  }
  Stream stream(txn, args[1]);
  if (!stream.exists()) ThrowError("ERR no such key");
  if (txn.IsRedis74() && id < stream.state().highest_deleted) {
    ThrowError("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
  }
  if (id < stream.FindEnd(Direction::kDescending).value_or(StreamId())) {
    ThrowError("ERR The ID specified in XSETID is smaller than the target stream top item");
  }
  if (added_count && *added_count < stream.Count()) {
    ThrowError(
        "ERR The entries_added specified in XSETID is smaller than the target stream length");
  }
  StreamState state = stream.state();
  state.last_id = id;
  state.added_count = added_count.value_or(state.added_count);
  if (highest_deleted != StreamId()) state.highest_deleted = highest_deleted;
  stream.SetState(state);
  return Reply::Ok();
}

// --- Reading.

Reply XLen(Transaction& txn, Arguments args) {
  return Reply::Integer(static_cast<std::int64_t>(Stream(txn, args[1]).Count()));
}

Reply Range(Transaction& txn, Arguments args, const StreamIdRange& range, Direction direction) {
  std::optional<std::int64_t> count;
  for (OptionCursor cursor(args, 4); !cursor.empty();) {
    cursor.Expect("count", 1);
    count = std::max<std::int64_t>(cursor.NextInteger(), 0);
  }
  const Stream stream(txn, args[1]);
  if (stream.exists() && count == 0) return Reply::NullArray();
  return Reply::Array(
      stream.FindEntries(range, direction, static_cast<std::uint64_t>(count.value_or(0))));
}

Reply XRange(Transaction& txn, Arguments args) {
  return Range(txn, args, ToStreamIdRange(args[2], args[3]), Direction::kAscending);
}

Reply XRevRange(Transaction& txn, Arguments args) {
  return Range(txn, args, ToStreamIdRange(args[3], args[2]), Direction::kDescending);
}

// --- XREAD and XREADGROUP.

// Who has waited gets at most this many entries of a stream, unless the call has a COUNT: an id
// that is too low must not give the whole stream to somebody who wants what is new.
constexpr std::string_view kCountAfterWaiting = "1000";

struct ReadingOptions {
  std::optional<std::string_view> group = {};
  std::string_view consumer = {};
  bool has_no_ack = false;
  std::uint64_t count = 0;                      // 0: all
  std::optional<std::int64_t> timeout_ms = {};  // none: it does not wait. 0: for ever
  Arguments keys = {};
  Arguments ids = {};
};

[[noreturn]] void ThrowOnlyForGroups(std::string_view option) {
  ThrowError("ERR The " + std::string(option) +
             " option is only supported by XREADGROUP. You called XREAD "
             "instead.");
}

[[noreturn]] void ThrowUnbalanced(const Transaction& txn, bool for_group) {
  const std::string_view command = for_group ? "'xreadgroup'" : "'xread'";
  ThrowQuoting(
      "ERR Unbalanced {} list of streams: for each stream key an ID or '{}' must be specified.",
      txn.IsRedis74() ? command : "XREAD", txn.IsRedis74() && for_group ? ">" : "$");
}

// `txn` null: the call is known to be valid, and its timeout is not wanted.
ReadingOptions ToReadingOptions(const Transaction* txn, Arguments args, bool for_group) {
  ReadingOptions options;
  OptionCursor cursor(args, 1);
  while (!cursor.Take("streams", 1)) {
    if (cursor.Take("block", 1)) {
      const std::string_view ms = cursor.Next();
      if (txn != nullptr) options.timeout_ms = ToTimeoutInMillis(*txn, ms);
    } else if (cursor.Take("count", 1)) {
      options.count = static_cast<std::uint64_t>(std::max<std::int64_t>(cursor.NextInteger(), 0));
    } else if (cursor.Take("group", 2)) {
      if (!for_group) ThrowOnlyForGroups("GROUP");
      options.group = cursor.Next();
      options.consumer = cursor.Next();
    } else {
      cursor.Expect("noack");
      if (!for_group) ThrowOnlyForGroups("NOACK");
      options.has_no_ack = true;
    }
  }
  if (txn != nullptr && cursor.rest().size() % 2 != 0) ThrowUnbalanced(*txn, for_group);
  options.keys = cursor.Next(cursor.rest().size() / 2);
  options.ids = cursor.rest();
  if (for_group && !options.group) ThrowError("ERR Missing GROUP option for XREADGROUP");
  return options;
}

// Throws MustWait, unless the call does not wait: then its answer is that there is nothing. The
// next runs must not take "$" or "+" anew, or they would miss what came in between.
Reply WaitForEntries(Arguments args, const ReadingOptions& options,
                     const std::vector<StreamId>& after) {
  if (!options.timeout_ms) return Reply::NullArray();
  std::vector<std::string> next(args.begin(), args.end());
  for (std::size_t i = 0; i < after.size(); ++i) {
    std::string& id = next[next.size() - after.size() + i];
    if (id == "$" || id == "+") id = TextOf(after[i]);
  }
  if (options.count == 0) {
    const auto streams = next.end() - 2 * std::ssize(options.keys) - 1;
    next.insert(streams, {"COUNT", std::string(kCountAfterWaiting)});
  }
  throw MustWait{.if_it_cannot = Reply::NullArray(),
                 .timeout_ms = *options.timeout_ms,
                 .arguments = std::move(next)};
}

// The id after which XREAD begins.
StreamId ToReadingStart(const Stream& stream, std::string_view id) {
  if (id == ">") {
    ThrowError(
        "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> "
        "<consumer> option.");
  }
  if (id == "$") return stream.state().last_id;
  if (id != "+" || !stream.IsRedis74()) return ToStreamId(id);
  const std::optional<StreamId> last = stream.FindEnd(Direction::kDescending);
  if (!last) return {};
  if (last->sequence > 0) return {.ms = last->ms, .sequence = last->sequence - 1};
  return {.ms = last->ms - 1, .sequence = kHighestStreamId.sequence};
}

Reply XRead(Transaction& txn, Arguments args) {
  const ReadingOptions options = ToReadingOptions(&txn, args, false);
  for (std::string_view key : options.keys) {
    if (txn.IsPassedOver(key, ValueType::kStream) && !txn.rows().AtLevel(kFeatureLevelBounded)) {
      return WaitForEntries(args, options, {});
    }
  }
  std::vector<std::optional<Stream>> streams(options.keys.size());
  std::vector<StreamId> after;
  for (std::size_t i = 0; i < options.keys.size(); ++i) {
    if (txn.IsPassedOver(options.keys[i], ValueType::kStream)) {
      after.push_back(kHighestStreamId);
      continue;
    }
    const Stream& stream = streams[i].emplace(txn, options.keys[i]);
    after.push_back(ToReadingStart(stream, options.ids[i]));
  }
  std::vector<Reply> found;
  for (std::size_t i = 0; i < streams.size(); ++i) {
    if (after[i] == kHighestStreamId) continue;
    std::vector<Reply> entries = streams[i]->FindEntries({.first = NextAfter(after[i])},
                                                         Direction::kAscending, options.count);
    if (entries.empty()) continue;
    found.push_back(Reply::Bulk(std::string(options.keys[i])));
    found.push_back(Reply::Array(std::move(entries)));
  }
  if (!found.empty()) return Reply::PairsOrMap(std::move(found));
  if (options.timeout_ms) txn.RequireWrites();
  return WaitForEntries(args, options, after);
}

// --- For a group.

// What a consumer gets of one stream. The reply is complete before anything is changed.
struct Delivery {
  Stream* stream = nullptr;
  bool is_new = false;  // or what is pending for the consumer already
  std::vector<StreamId> ids = {};
};

StreamId ToGroupStart(const Transaction& txn, std::string_view id) {
  if (id == ">") return kHighestStreamId;
  if (id != "$" && (id != "+" || !txn.IsRedis74())) return ToStreamId(id);
  ThrowQuoting(
      "ERR The {0} ID is meaningless in the context of XREADGROUP: you want to read the history of "
      "this consumer by specifying a proper ID, or use the > ID to get new "
      "messages. The {0} ID would just return an empty result set.",
      id);
}

// An entry that is gone is an id without fields, and does not count as delivered again.
std::vector<Reply> FindHistory(const ConsumerGroup& group, const ReadingOptions& options,
                               StreamId after, Delivery& delivery) {
  std::vector<Reply> entries;
  const std::optional<Consumer> consumer = group.FindConsumer(options.consumer);
  if (!consumer) return entries;
  const auto visit = [&](StreamId id, const PendingEntry&) {
    if (std::optional<Reply> entry = delivery.stream->FindEntry(id)) {
      entries.push_back(*std::move(entry));
      delivery.ids.push_back(id);
    } else {
      entries.push_back(Reply::Array({Reply::Bulk(TextOf(id)), Reply::NullArray()}));
    }
    return entries.size() != options.count;
  };
  group.VisitPending(consumer->number, {.first = NextAfter(after)}, Direction::kAscending, visit);
  return entries;
}

GroupPosition PositionAfter(Transaction& txn, const StreamSummary& stream, GroupPosition position,
                            StreamId id) {
  // Redis 7.0 misses entries that were trimmed or deleted before the group came to them.
  const bool skips_none = stream.is_redis74 ? position.last_id >= stream.first_id &&
                                                  !stream.HasGapFrom(position.last_id)
                                            : !stream.HasGapFrom(id);
  position.last_id = id;
  if (position.entries_read != -1 && skips_none) {
    position.entries_read = NextStreamCount(txn, position.entries_read);
  } else {
    position.entries_read = stream.AddedUpTo(id);
  }
  return position;
}

void Deliver(Transaction& txn, const Delivery& delivery, const ReadingOptions& options) {
  const UnixMillis now = txn.now();
  ConsumerGroup group(*delivery.stream, *options.group);
  const bool is_active = delivery.is_new && !delivery.ids.empty() && !options.has_no_ack;
  const std::uint64_t consumer = group.See(options.consumer, now, is_active);
  if (delivery.ids.empty()) return;
  if (delivery.is_new) {
    const StreamSummary summary = delivery.stream->Summary();
    GroupPosition position = group.position();
    for (StreamId id : delivery.ids) position = PositionAfter(txn, summary, position, id);
    group.MoveTo(position);
    if (options.has_no_ack) return;
  }
  for (StreamId id : delivery.ids) {
    const std::int64_t before = delivery.is_new ? 0 : group.FindPending(id)->deliveries;
    group.SetPending(
        id,
        {.consumer = consumer, .delivered_at = now, .deliveries = NextStreamCount(txn, before)});
  }
}

// Redis 7.0 has errors of its own for a blocked client whose group is gone.
void CheckIsThere(Transaction& txn, std::string_view key, std::string_view group) {
  if (txn.IsPassedOver(key, ValueType::kStream) || txn.Find(key) == nullptr) {
    ThrowError("UNBLOCKED the stream key no longer exists");
  }
  Stream stream(txn, key);
  if (ConsumerGroup(stream, group).exists()) return;
  ThrowError("NOGROUP the consumer group this client was blocked on no longer exists");
}

Reply XReadGroup(Transaction& txn, Arguments args) {
  const ReadingOptions options = ToReadingOptions(&txn, args, true);
  std::vector<Stream> streams;
  std::vector<StreamId> after;
  for (std::size_t i = 0; i < options.keys.size(); ++i) {
    if (txn.has_waited() && !txn.IsRedis74()) CheckIsThere(txn, options.keys[i], *options.group);
    Stream& stream = streams.emplace_back(txn, options.keys[i]);
    if (!ConsumerGroup(stream, *options.group).exists()) {
      ThrowQuoting(
          "NOGROUP No such key '{}' or consumer group '{}' in XREADGROUP with GROUP option",
          options.keys[i], *options.group);
    }
    after.push_back(ToGroupStart(txn, options.ids[i]));
  }

  std::vector<Reply> found;
  std::vector<Delivery> deliveries;
  std::set<std::string_view> read;  // a key that comes twice has nothing new the second time
  for (std::size_t i = 0; i < streams.size(); ++i) {
    const ConsumerGroup group(streams[i], *options.group);
    Delivery delivery{.stream = &streams[i], .is_new = after[i] == kHighestStreamId};
    std::vector<Reply> entries;
    if (!delivery.is_new) {
      entries = FindHistory(group, options, after[i], delivery);
    } else if (group.position().last_id != kHighestStreamId &&
               read.insert(options.keys[i]).second) {
      entries = streams[i].FindEntries({.first = NextAfter(group.position().last_id)},
                                       Direction::kAscending, options.count, &delivery.ids);
    }
    if (delivery.is_new && entries.empty()) {
      // The consumer is seen all the same. Not after waiting, or blocked clients would wake each
      // other.
      if (txn.IsRedis74() && !txn.has_waited()) deliveries.push_back(std::move(delivery));
      continue;
    }
    found.push_back(Reply::Bulk(std::string(options.keys[i])));
    found.push_back(Reply::Array(std::move(entries)));
    deliveries.push_back(std::move(delivery));
  }
  for (const Delivery& delivery : deliveries) Deliver(txn, delivery, options);
  if (found.empty()) return WaitForEntries(args, options, after);
  return Reply::PairsOrMap(std::move(found));
}

// The first half of what follows STREAMS. A group may have that name, too.
std::vector<std::string_view> FindStreamKeys(Arguments args) {
  OptionCursor cursor(args, 1);
  while (!cursor.empty() && !cursor.Take("streams")) {
    if (!cursor.Take("count")) cursor.Take("block");  // Skip consumes its value
    cursor.Skip({{"group", 2}});
  }
  const Arguments keys = cursor.Next(cursor.rest().size() / 2);
  return {keys.begin(), keys.end()};
}

Blocks BlocksOnStreams(Arguments args) {
  OptionCursor cursor(args, 1);
  while (!cursor.Take("block", 1)) {
    if (cursor.empty() || cursor.Take("streams")) return Blocks::kNo;
    cursor.Skip({{"count", 1}, {"group", 2}});
  }
  return args.back() == "$" && FindStreamKeys(args).size() == 1 ? Blocks::kAlways
                                                                : Blocks::kIfEmpty;
}

template <bool kForGroup>
std::vector<AwaitedKey> AwaitStreams(Arguments args) {
  const ReadingOptions options = ToReadingOptions(nullptr, args, kForGroup);
  std::vector<AwaitedKey> awaited;
  for (std::size_t i = 0; i < options.keys.size(); ++i) {
    awaited.push_back({.key = options.keys[i], .group = options.group, .after_id = options.ids[i]});
  }
  return awaited;
}

template <bool kForGroup>
constexpr CommandSpec ReadingRow(std::string_view name, int arity, CommandFlag flags) {
  return {.full_name = name,
          .arity = arity,
          .flags = flags | CommandFlag::kBlocking,
          .categories = AclCategory::kStream,
          .run = kForGroup ? XReadGroup : XRead,
          .data = {.event = "", .awaited_keys = AwaitStreams<kForGroup>, .blocks = BlocksOnStreams},
          .find_keys = FindStreamKeys};
}

}  // namespace

std::span<const CommandSpec> StreamCommands() {
  constexpr auto kStream = AclCategory::kStream;

  static constexpr CommandSpec kCommands[] = {
      {"xadd", -5, kGrowsFast | kTerse, kStream, {1, 1, 1}, XAdd},
      {"xdel", -3, kWritesFast | kSimple, kStream, {1, 1, 1}, XDel},
      {"xlen", 2, kReadsFast, kStream, {1, 1, 1}, XLen},
      {"xrange", -4, kReads, kStream, {1, 1, 1}, XRange},
      ReadingRow<false>("xread", -4, kReads | CommandFlag::kAlone),
      ReadingRow<true>("xreadgroup", -7, kWrites),
      {"xrevrange", -4, kReads, kStream, {1, 1, 1}, XRevRange},
      {"xsetid", -3, kGrowsFast, kStream, {1, 1, 1}, XSetId},
      {"xtrim", -4, kWrites | kTerse, kStream, {1, 1, 1}, XTrim},
  };
  return kCommands;
}

}  // namespace seshat
