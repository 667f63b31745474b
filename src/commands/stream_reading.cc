#include "seshat/commands/stream_reading.h"

// XREAD and XREADGROUP: what is new in some streams, and waiting for it.
// Source: Redis 7.0, t_stream.c.
#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_groups.h"
#include "seshat/types/consumer_group.h"
#include "seshat/types/stream.h"

namespace seshat {
namespace {

// Who has waited gets at most this many entries of a stream, unless the call has a COUNT: an id
// that is too low must not give the whole stream to somebody who wants what is new.
constexpr std::string_view kCountAfterWaiting = "1000";

struct ReadingOptions {
  std::optional<std::string_view> group = {};
  std::string_view consumer = {};
  bool has_no_ack = false;
  std::uint64_t count = 0;                      // 0: all
  std::optional<std::int64_t> timeout_ms = {};  // none: it does not wait. 0: for ever
  std::size_t keys_at = 0;                      // 0: no STREAMS yet
  Arguments keys = {};
  Arguments ids = {};
};

void TakeStreams(Arguments args, std::size_t at, ReadingOptions& options) {
  const Arguments streams = args.subspan(at);
  if (streams.size() % 2 != 0) {
    throw CommandError{
        Reply::Error("ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must "
                     "be specified.")};
  }
  options.keys_at = at;
  options.keys = streams.first(streams.size() / 2);
  options.ids = streams.subspan(streams.size() / 2);
}

[[noreturn]] void ThrowOnlyForGroups(std::string_view option) {
  throw CommandError{Reply::Error("ERR The " + std::string(option) +
                                  " option is only supported by XREADGROUP. You called XREAD "
                                  "instead.")};
}

ReadingOptions ToReadingOptions(Arguments args, bool for_group) {
  ReadingOptions options;
  for (std::size_t i = 1; i < args.size() && options.keys_at == 0; ++i) {
    const std::size_t more = args.size() - i - 1;
    if (EqualsIgnoringCase(args[i], "block") && more > 0) {
      options.timeout_ms = ToInteger(args[++i], "ERR timeout is not an integer or out of range");
      if (*options.timeout_ms < 0) throw CommandError{Reply::Error("ERR timeout is negative")};
    } else if (EqualsIgnoringCase(args[i], "count") && more > 0) {
      options.count = static_cast<std::uint64_t>(std::max<std::int64_t>(ToInteger(args[++i]), 0));
    } else if (EqualsIgnoringCase(args[i], "streams") && more > 0) {
      TakeStreams(args, i + 1, options);
    } else if (EqualsIgnoringCase(args[i], "group") && more > 1) {
      if (!for_group) ThrowOnlyForGroups("GROUP");
      options.group = args[i + 1];
      options.consumer = args[i + 2];
      i += 2;
    } else if (EqualsIgnoringCase(args[i], "noack")) {
      if (!for_group) ThrowOnlyForGroups("NOACK");
      options.has_no_ack = true;
    } else {
      throw CommandError{SyntaxError()};
    }
  }
  if (options.keys_at == 0) throw CommandError{SyntaxError()};
  if (for_group && !options.group) {
    throw CommandError{Reply::Error("ERR Missing GROUP option for XREADGROUP")};
  }
  return options;
}

// Throws MustWait, unless the call does not wait: then its answer is that there is nothing. The
// next runs must not take "$" anew, or they would miss what came in between.
Reply WaitForEntries(Arguments args, const ReadingOptions& options,
                     const std::vector<StreamId>& after) {
  if (!options.timeout_ms) return Reply::NullArray();
  std::vector<std::string> next(args.begin(), args.end());
  for (std::size_t i = 0; i < after.size(); ++i) {
    std::string& id = next[next.size() - after.size() + i];
    if (id == "$") id = TextOf(after[i]);
  }
  if (options.count == 0) {
    const auto streams = next.begin() + static_cast<std::ptrdiff_t>(options.keys_at) - 1;
    next.insert(streams, {"COUNT", std::string(kCountAfterWaiting)});
  }
  throw MustWait{.if_it_cannot = Reply::NullArray(),
                 .timeout_ms = *options.timeout_ms,
                 .arguments = std::move(next)};
}

Reply XRead(Transaction& txn, Arguments args) {
  const ReadingOptions options = ToReadingOptions(args, false);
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
    if (options.ids[i] == ">") {
      throw CommandError{
          Reply::Error("ERR The > ID can be specified only when calling XREADGROUP using the GROUP "
                       "<group> <consumer> option.")};
    }
    after.push_back(options.ids[i] == "$" ? stream.state().last_id : ToStreamId(options.ids[i]));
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

StreamId ToGroupStart(std::string_view id) {
  if (id == ">") return kHighestStreamId;
  if (id != "$") return ToStreamId(id);
  throw CommandError{
      Reply::Error("ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the "
                   "history of this consumer by specifying a proper ID, or use the > ID to get new "
                   "messages. The $ ID would just return an empty result set.")};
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

GroupPosition PositionAfter(const StreamSummary& stream, GroupPosition position, StreamId id) {
  position.last_id = id;
  if (position.entries_read != -1 && !stream.HasGapFrom(id)) {
    ++position.entries_read;
  } else {
    position.entries_read = stream.AddedUpTo(id);
  }
  return position;
}

void Deliver(const Delivery& delivery, const ReadingOptions& options, UnixMillis now) {
  ConsumerGroup group(*delivery.stream, *options.group);
  const std::uint64_t consumer = group.See(options.consumer, now);
  if (delivery.is_new) {
    const StreamSummary summary = delivery.stream->Summary();
    GroupPosition position = group.position();
    for (StreamId id : delivery.ids) position = PositionAfter(summary, position, id);
    group.MoveTo(position);
    if (options.has_no_ack) return;
  }
  for (StreamId id : delivery.ids) {
    const std::int64_t before = delivery.is_new ? 0 : group.FindPending(id)->deliveries;
    group.SetPending(id, {.consumer = consumer, .delivered_at = now, .deliveries = before + 1});
  }
}

// Who waits for a group must hear that it is gone.
void CheckIsThere(Transaction& txn, std::string_view key, std::string_view group) {
  if (txn.IsPassedOver(key, ValueType::kStream) || txn.Find(key) == nullptr) {
    throw CommandError{Reply::Error("UNBLOCKED the stream key no longer exists")};
  }
  Stream stream(txn, key);
  if (ConsumerGroup(stream, group).exists()) return;
  throw CommandError{
      Reply::Error("NOGROUP the consumer group this client was blocked on no longer exists")};
}

Reply XReadGroup(Transaction& txn, Arguments args) {
  const ReadingOptions options = ToReadingOptions(args, true);
  std::vector<Stream> streams;
  std::vector<StreamId> after;
  for (std::size_t i = 0; i < options.keys.size(); ++i) {
    if (txn.has_waited()) CheckIsThere(txn, options.keys[i], *options.group);
    Stream& stream = streams.emplace_back(txn, options.keys[i]);
    if (!ConsumerGroup(stream, *options.group).exists()) {
      throw CommandError{
          ErrorQuoting("NOGROUP No such key '" + std::string(QuotableText(options.keys[i])) +
                       "' or consumer group '" + std::string(QuotableText(*options.group)) +
                       "' in XREADGROUP with GROUP option")};
    }
    after.push_back(ToGroupStart(options.ids[i]));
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
    if (delivery.is_new && entries.empty()) continue;
    found.push_back(Reply::Bulk(std::string(options.keys[i])));
    found.push_back(Reply::Array(std::move(entries)));
    deliveries.push_back(std::move(delivery));
  }
  if (found.empty()) return WaitForEntries(args, options, after);
  for (const Delivery& delivery : deliveries) Deliver(delivery, options, txn.now());
  return Reply::PairsOrMap(std::move(found));
}

// The first half of what follows STREAMS. A group may have that name, too.
std::vector<std::string_view> FindStreamKeys(Arguments args) {
  for (std::size_t i = 1; i + 1 < args.size(); ++i) {
    const auto is = [&](std::string_view option) { return EqualsIgnoringCase(args[i], option); };
    if (is("streams")) {
      const Arguments keys = args.subspan(i + 1, (args.size() - i - 1) / 2);
      return {keys.begin(), keys.end()};
    }
    if (is("count") || is("block")) i += 1;
    if (is("group")) i += 2;
  }
  return {};
}

}  // namespace

StreamWait ParseStreamWait(Arguments args, bool for_group) {
  const ReadingOptions options = ToReadingOptions(args, for_group);
  return {.group = options.group, .keys = options.keys, .ids = options.ids};
}

std::span<const CommandSpec> StreamReadingCommands() {
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "xread",
       .arity = -4,
       .flags = CommandFlag::kReadOnly | CommandFlag::kBlocking | CommandFlag::kAlone,
       .categories = AclCategory::kStream,
       .run = XRead,
       .find_keys = FindStreamKeys},
      {.full_name = "xreadgroup",
       .arity = -7,
       .flags = CommandFlag::kWrite | CommandFlag::kBlocking,
       .categories = AclCategory::kStream,
       .run = XReadGroup,
       .find_keys = FindStreamKeys},
  };
  return kCommands;
}

}  // namespace seshat
