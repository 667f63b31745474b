// Commands on consumer groups and their pending entries, and XINFO.
// Source: Redis 7.0, t_stream.c.
#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "command_groups.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_inspection.h"
#include "seshat/types/consumer_group.h"
#include "seshat/types/stream.h"
#include "seshat/types/stream_counts.h"
#include "stream_references.h"

namespace seshat {
namespace {

[[noreturn]] void ThrowBadSubcommand(Arguments args, std::string_view container) {
  ThrowQuoting("ERR unknown subcommand or wrong number of arguments for '{}'. Try {} HELP.",
               args[1].substr(0, 128), container);
}

// For subcommands: args[2] is the key, args[3] the group.
ConsumerGroup OpenGroup(Stream& stream, Arguments args) {
  ConsumerGroup group(stream, args[3]);
  if (group.exists()) return group;
  ThrowQuoting("NOGROUP No such consumer group '{}' for key name '{}'", args[3], args[2]);
}

// --- XGROUP.

Stream OpenStream(Transaction& txn, std::string_view key, bool may_be_absent = false) {
  Stream stream(txn, key);
  if (stream.exists() || may_be_absent) return stream;
  ThrowError(
      "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to "
      "use the MKSTREAM option to create an empty stream automatically.");
}

struct GroupOptions {
  bool may_create_stream = false;  // MKSTREAM
  std::int64_t entries_read = -1;
};

GroupOptions ToGroupOptions(Arguments args, bool for_new_group) {
  GroupOptions options;
  for (OptionCursor cursor(args, 5); !cursor.empty();) {
    if (for_new_group && cursor.Take("mkstream")) {
      options.may_create_stream = true;
    } else if (cursor.Take("entriesread", 1)) {
      options.entries_read =
          AtLeast(-1, cursor.NextInteger(), "ERR value for ENTRIESREAD must be positive or -1");
    } else {
      ThrowBadSubcommand(args, "XGROUP");
    }
  }
  return options;
}

// A group cannot have read more entries than were added.
GroupPosition PositionIn(const Stream& stream, StreamId last_id, const GroupOptions& options) {
  const auto added = static_cast<std::int64_t>(stream.state().added_count);
  return {.last_id = last_id,
          .entries_read =
              stream.IsRedis74() ? std::min(options.entries_read, added) : options.entries_read};
}

Reply XGroupCreate(Transaction& txn, Arguments args) {
  txn.event_names().name = "xgroup-create";
  constexpr std::size_t kArgumentsMax = 8;
  const GroupOptions options = ToGroupOptions(args, true);
  Stream stream = OpenStream(txn, args[2], options.may_create_stream);
  if (args.size() > kArgumentsMax) ThrowBadSubcommand(args, "XGROUP");
  const StreamId last_id = args[4] == "$" ? stream.state().last_id : ToStreamId(args[4]);
  ConsumerGroup group(stream, args[3]);
  if (group.exists()) ThrowError("BUSYGROUP Consumer Group name already exists");
  if (!stream.exists()) stream.Create();
  group.Create(PositionIn(stream, last_id, options));
  return Reply::Ok();
}

Reply XGroupSetId(Transaction& txn, Arguments args) {
  txn.event_names().name = "xgroup-setid";
  const GroupOptions options = ToGroupOptions(args, false);
  Stream stream = OpenStream(txn, args[2]);
  ConsumerGroup group = OpenGroup(stream, args);
  if (args.size() > 7) ThrowBadSubcommand(args, "XGROUP");
  const StreamId last_id = args[4] == "$" ? stream.state().last_id : ToStreamIdOrEnd(args[4]);
  group.MoveTo(PositionIn(stream, last_id, options));
  return Reply::Ok();
}

Reply XGroupDestroy(Transaction& txn, Arguments args) {
  txn.event_names().name = "xgroup-destroy";
  Stream stream = OpenStream(txn, args[2]);
  ConsumerGroup group(stream, args[3]);
  if (!group.exists()) return Reply::Integer(0);
  group.Destroy();
  return Reply::Integer(1);
}

Reply XGroupCreateConsumer(Transaction& txn, Arguments args) {
  Stream stream = OpenStream(txn, args[2]);
  ConsumerGroup group = OpenGroup(stream, args);
  if (group.FindConsumer(args[4])) return Reply::Integer(0);
  group.See(args[4], txn.now(), /*is_active=*/false);
  return Reply::Integer(1);
}

Reply XGroupDelConsumer(Transaction& txn, Arguments args) {
  txn.event_names().name = "xgroup-delconsumer";
  Stream stream = OpenStream(txn, args[2]);
  ConsumerGroup group = OpenGroup(stream, args);
  return Reply::Integer(static_cast<std::int64_t>(group.DeleteConsumer(args[4])));
}

// --- XINFO.

// The items of a map, one field after the other.
// Threads: owned by its user.
class Fields {
 public:
  explicit Fields(Transaction& txn) : txn_(txn) {}

  Fields& Add(std::string_view name, Reply value) {
    items_.push_back(Reply::Bulk(std::string(name)));
    items_.push_back(std::move(value));
    return *this;
  }
  Fields& Add(std::string_view name, std::uint64_t number) {
    return Add(name, Reply::Integer(static_cast<std::int64_t>(number)));
  }
  Fields& Add(std::string_view name, StreamId id) { return Add(name, Reply::Bulk(TextOf(id))); }
  Fields& AddName(std::string_view name) {
    txn_.CountReply(name.size());
    return Add("name", Reply::Bulk(std::string(name)));
  }
  Reply AsMap() { return Reply::Map(std::move(items_)); }

 private:
  Transaction& txn_;
  std::vector<Reply> items_;
};

Stream FindStream(Transaction& txn, std::string_view key) {
  Stream stream(txn, key);
  if (!stream.exists()) ThrowError("ERR no such key");
  return stream;
}

Reply EntriesReadOf(const GroupPosition& position) {
  return position.entries_read == -1 ? Reply::Null() : Reply::Integer(position.entries_read);
}

// How many entries the group has yet to read. Null: nobody knows.
Reply LagOf(const StreamSummary& stream, const GroupPosition& position) {
  if (stream.state.added_count == 0) return Reply::Integer(0);
  const bool is_before_all =
      position.last_id < stream.first_id && stream.state.highest_deleted < stream.first_id;
  if (stream.is_redis74 && (stream.length == 0 || is_before_all)) {
    return Reply::Integer(static_cast<std::int64_t>(stream.length));
  }
  const bool is_counted = position.entries_read != -1 && !stream.HasGapFrom(position.last_id);
  const std::int64_t read = is_counted ? position.entries_read : stream.AddedUpTo(position.last_id);
  if (!is_counted && read == -1) return Reply::Null();
  // XSETID can lower the number of entries added below what a group has read.
  const std::int64_t lag =
      WrappingDifference(static_cast<std::int64_t>(stream.state.added_count), read);
  return Reply::Integer(stream.is_redis74 ? std::max<std::int64_t>(lag, 0) : lag);
}

// Up to `count` entries, 0 for all. Of a consumer it is clear whose they are.
Reply PendingOf(Transaction& txn, const ConsumerGroup& group, std::uint64_t of,
                std::uint64_t count) {
  std::vector<Reply> pending;
  group.VisitPending(of, {}, Direction::kAscending, [&](StreamId id, const PendingEntry& entry) {
    std::vector<Reply> facts = {Reply::Bulk(TextOf(id))};
    if (of == group.number()) {
      const std::string_view name = group.NameOf(entry.consumer);
      facts.push_back(txn.CountedBulk(name));
    }
    facts.push_back(Reply::Integer(txn.ToWall(entry.delivered_at).value));
    facts.push_back(Reply::Integer(entry.deliveries));
    txn.Hold(0, facts.size());
    pending.push_back(Reply::Array(std::move(facts)));
    return pending.size() != count;
  });
  return Reply::Array(std::move(pending));
}

Reply AllOf(Transaction& txn, const ConsumerGroup& group, std::string_view name,
            const StreamSummary& summary, std::uint64_t count) {
  std::vector<Reply> consumers;
  group.VisitConsumers([&](std::string_view consumer_name, const Consumer& consumer) {
    Fields fields(txn);
    fields.AddName(consumer_name)
        .Add("seen-time", Reply::Integer(txn.ToWall(consumer.seen_at).value));
    if (txn.IsRedis74())
      fields.Add("active-time", Reply::Integer(txn.ToWall(consumer.active_at).value));
    consumers.push_back(fields.Add("pel-count", group.PendingCount(consumer.number))
                            .Add("pending", PendingOf(txn, group, consumer.number, count))
                            .AsMap());
  });
  return Fields(txn)
      .AddName(name)
      .Add("last-delivered-id", group.position().last_id)
      .Add("entries-read", EntriesReadOf(group.position()))
      .Add("lag", LagOf(summary, group.position()))
      .Add("pel-count", group.PendingCount(group.number()))
      .Add("pending", PendingOf(txn, group, group.number(), count))
      .Add("consumers", Reply::Array(std::move(consumers)))
      .AsMap();
}

// None: not FULL. 0: all.
std::optional<std::uint64_t> ToFullCount(Arguments args) {
  constexpr std::uint64_t kUsualCount = 10;
  OptionCursor cursor(args, 3);
  if (cursor.empty()) return std::nullopt;
  if (!cursor.Take("full") || !(cursor.empty() || (args.size() == 6 && cursor.Take("count")))) {
    ThrowBadSubcommand(args, "XINFO");
  }
  const std::int64_t count = cursor.empty() ? -1 : cursor.NextInteger();
  return count < 0 ? kUsualCount : static_cast<std::uint64_t>(count);
}

Reply XInfoStream(Transaction& txn, Arguments args) {
  Stream stream = FindStream(txn, args[2]);
  const std::optional<std::uint64_t> full_count = ToFullCount(args);
  const StreamSummary summary = stream.Summary();
  const std::uint64_t pages = ReadHead(txn.Find(args[2])->bytes).last_page + 1;
  // Redis has a key for each block of entries, and at least one more node.
  const bool counts_blocks = stream.AtLevel(kFeatureLevelResilient);
  const std::uint64_t blocks = std::min(pages, summary.length);
  Fields fields(txn);
  fields.Add("length", summary.length)
      .Add("radix-tree-keys", counts_blocks ? blocks : pages)
      .Add("radix-tree-nodes", counts_blocks ? blocks + 1 : pages)
      .Add("last-generated-id", summary.state.last_id)
      .Add("max-deleted-entry-id", summary.state.highest_deleted)
      .Add("entries-added", summary.state.added_count)
      .Add("recorded-first-entry-id", summary.first_id);
  if (!full_count) {
    const auto end = [&](Direction from) {
      std::vector<Reply> entries = stream.FindEntries({}, from, 1);
      return entries.empty() ? Reply::Null() : std::move(entries[0]);
    };
    return fields.Add("groups", stream.Elements(StreamPart::kGroups).Count())
        .Add("first-entry", end(Direction::kAscending))
        .Add("last-entry", end(Direction::kDescending))
        .AsMap();
  }
  std::vector<Reply> groups;
  for (const std::string& name : GroupNames(stream)) {
    groups.push_back(AllOf(txn, ConsumerGroup(stream, name), name, summary, *full_count));
  }
  return fields
      .Add("entries", Reply::Array(stream.FindEntries({}, Direction::kAscending, *full_count)))
      .Add("groups", Reply::Array(std::move(groups)))
      .AsMap();
}

Reply XInfoGroups(Transaction& txn, Arguments args) {
  Stream stream = FindStream(txn, args[2]);
  const StreamSummary summary = stream.Summary();
  std::vector<Reply> groups;
  for (const std::string& name : GroupNames(stream)) {
    const ConsumerGroup group(stream, name);
    groups.push_back(Fields(txn)
                         .AddName(name)
                         .Add("consumers", group.ConsumerCount())
                         .Add("pending", group.PendingCount(group.number()))
                         .Add("last-delivered-id", group.position().last_id)
                         .Add("entries-read", EntriesReadOf(group.position()))
                         .Add("lag", LagOf(summary, group.position()))
                         .AsMap());
  }
  return Reply::Array(std::move(groups));
}

Reply XInfoConsumers(Transaction& txn, Arguments args) {
  Stream stream = FindStream(txn, args[2]);
  const ConsumerGroup group = OpenGroup(stream, args);
  std::vector<Reply> consumers;
  group.VisitConsumers([&](std::string_view name, const Consumer& consumer) {
    const auto since = [&](UnixMillis time) {
      return Reply::Integer(
          std::max<std::int64_t>(WrappingDifference(txn.now().value, time.value), 0));
    };
    Fields fields(txn);
    fields.AddName(name)
        .Add("pending", group.PendingCount(consumer.number))
        .Add("idle", since(consumer.seen_at));
    if (txn.IsRedis74()) {
      fields.Add("inactive", consumer.active_at == kNeverActive ? Reply::Integer(-1)
                                                                : since(consumer.active_at));
    }
    consumers.push_back(fields.AsMap());
  });
  return Reply::Array(std::move(consumers));
}

// --- Pending entries: delivered to a consumer, and not acknowledged yet.

// args[1] is the key, args[2] the group.
ConsumerGroup OpenPending(Stream& stream, Arguments args) {
  ConsumerGroup group(stream, args[2]);
  if (group.exists()) return group;
  ThrowQuoting("NOGROUP No such key '{}' or consumer group '{}'", args[1], args[2]);
}

std::int64_t IdleMs(const PendingEntry& entry, UnixMillis now) {
  return WrappingDifference(now.value, entry.delivered_at.value);
}

Reply XAck(Transaction& txn, Arguments args) {
  Stream stream(txn, args[1]);
  ConsumerGroup group(stream, args[2]);
  if (!group.exists()) return Reply::Integer(0);
  std::vector<StreamId> ids;
  for (std::string_view id : args.subspan(3)) ids.push_back(ToStreamId(id));
  std::int64_t acknowledged = 0;
  for (StreamId id : ids) acknowledged += group.ErasePending(id) ? 1 : 0;
  return Reply::Integer(acknowledged);
}

// --- XPENDING.

Reply SummaryOf(Transaction& txn, const ConsumerGroup& group) {
  std::vector<Reply> summary(4);
  summary[0] = Reply::Integer(static_cast<std::int64_t>(group.PendingCount(group.number())));
  summary[3] = Reply::NullArray();
  if (summary[0].integer == 0) return Reply::Array(std::move(summary));
  for (const Direction end : {Direction::kAscending, Direction::kDescending}) {
    group.VisitPending(group.number(), {}, end, [&](StreamId id, const PendingEntry&) {
      summary[end == Direction::kAscending ? 1 : 2] = Reply::Bulk(TextOf(id));
      return false;
    });
  }
  std::vector<Reply> consumers;
  group.VisitConsumers([&](std::string_view name, const Consumer& consumer) {
    const std::uint64_t count = group.PendingCount(consumer.number);
    if (count == 0) return;
    txn.CountReply(name.size());
    consumers.push_back(
        Reply::Array({Reply::Bulk(std::string(name)), Reply::Bulk(std::to_string(count))}));
  });
  summary[3] = Reply::Array(std::move(consumers));
  return Reply::Array(std::move(summary));
}

Reply XPending(Transaction& txn, Arguments args) {
  if (args.size() != 3 && (args.size() < 6 || args.size() > 9)) ThrowSyntaxError();
  StreamIdRange range;
  std::int64_t idle_min = 0;
  std::int64_t count = 0;
  OptionCursor cursor(args, 3);
  if (!cursor.empty()) {
    if (cursor.Take("idle")) idle_min = cursor.NextInteger();
    const Arguments bounds = cursor.Next(2);
    count = cursor.NextInteger();
    range = ToStreamIdRange(bounds[0], bounds[1]);
  }
  Stream stream(txn, args[1]);
  const ConsumerGroup group = OpenPending(stream, args);
  if (args.size() == 3) return SummaryOf(txn, group);

  std::uint64_t of = group.number();
  if (!cursor.empty()) {
    const std::optional<Consumer> consumer = group.FindConsumer(cursor.Next());
    if (!consumer) return Reply::Array({});
    of = consumer->number;
  }
  std::vector<Reply> entries;
  if (count <= 0) return Reply::Array({});
  group.VisitPending(of, range, Direction::kAscending, [&](StreamId id, const PendingEntry& entry) {
    const std::int64_t idle = IdleMs(entry, txn.now());
    if (idle_min != 0 && idle < idle_min) return true;
    const std::string_view name = group.NameOf(entry.consumer);
    txn.CountReply(name.size(), 5);
    const bool is_released =
        name.empty() && entry.delivered_at.value == 0 && stream.AtLevel(kFeatureLevelResilient);
    entries.push_back(
        Reply::Array({Reply::Bulk(TextOf(id)), Reply::Bulk(std::string(name)),
                      Reply::Integer(is_released ? -1 : std::max<std::int64_t>(idle, 0)),
                      Reply::Integer(entry.deliveries)}));
    return entries.size() != static_cast<std::uint64_t>(count);
  });
  return Reply::Array(std::move(entries));
}

// --- XCLAIM and XAUTOCLAIM.

struct ClaimOptions {
  std::vector<StreamId> ids = {};
  std::int64_t idle_min = 0;
  UnixMillis delivered_at = {};
  std::optional<std::int64_t> deliveries = {};
  StreamId last_id = {};
  bool may_create = false;  // FORCE
  bool only_ids = false;    // JUSTID
};

// IDLE and TIME. Clients reckon with their own clocks, so what cannot be means now.
UnixMillis ToDeliveryTime(std::string_view text, bool is_idle, const Transaction& txn) {
  const std::int64_t number =
      ToInteger(text, is_idle ? "ERR Invalid IDLE option argument for XCLAIM"
                              : "ERR Invalid TIME option argument for XCLAIM");
  const UnixMillis now = txn.ToWall(txn.now());
  if (number < 0 || number > now.value) return txn.now();
  return txn.ToStamp({is_idle ? now.value - number : number});
}

// Null: there is no such entry any more.
std::optional<Reply> FindAnswer(const Stream& stream, StreamId id, bool is_only_id) {
  if (!is_only_id) return stream.FindEntry(id);
  return stream.Has(id) ? std::optional(Reply::Bulk(TextOf(id))) : std::nullopt;
}

ClaimOptions ToClaimOptions(Arguments args, const Transaction& txn) {
  ClaimOptions options{.delivered_at = txn.now()};
  options.idle_min = ToInteger(args[4], "ERR Invalid min-idle-time argument for XCLAIM");
  OptionCursor cursor(args, 5);
  while (!cursor.empty() && ParseStreamId(cursor.rest()[0])) {
    options.ids.push_back(*ParseStreamId(cursor.Next()));
  }
  while (!cursor.empty()) {
    if (const bool is_idle = cursor.Take("idle", 1); is_idle || cursor.Take("time", 1)) {
      options.delivered_at = ToDeliveryTime(cursor.Next(), is_idle, txn);
    } else if (cursor.Take("retrycount", 1)) {
      const std::int64_t count =
          ToInteger(cursor.Next(), "ERR Invalid RETRYCOUNT option argument for XCLAIM");
      options.deliveries = count < 0 ? std::nullopt : std::optional(count);
    } else if (cursor.Take("lastid", 1)) {
      options.last_id = ToStreamId(cursor.Next());
    } else if (!cursor.TakeFlags({{"force", &options.may_create}, {"justid", &options.only_ids}})) {
      ThrowQuoting("ERR Unrecognized XCLAIM option '{}'", cursor.Next());
    }
  }
  return options;
}

Reply XClaim(Transaction& txn, Arguments args) {
  Stream stream(txn, args[1]);
  ConsumerGroup group = OpenPending(stream, args);
  const ClaimOptions options = ToClaimOptions(args, txn);
  // First what the reply may have, because it may be too much, and then nothing is to change.
  std::vector<std::optional<Reply>> answers;
  for (StreamId id : options.ids) answers.push_back(FindAnswer(stream, id, options.only_ids));

  if (options.last_id > group.position().last_id) {
    group.MoveTo({.last_id = options.last_id, .entries_read = group.position().entries_read});
  }
  std::optional<std::uint64_t> consumer;
  std::vector<Reply> claimed;
  for (std::size_t i = 0; i < answers.size(); ++i) {
    const StreamId id = options.ids[i];
    if (!answers[i]) {
      group.ErasePending(id);
      continue;
    }
    const std::optional<PendingEntry> old = group.FindPending(id);
    if (!old && !options.may_create) continue;
    if (old && options.idle_min > 0 && IdleMs(*old, txn.now()) < options.idle_min) continue;
    if (!consumer) consumer = group.See(args[3], txn.now(), /*is_active=*/true);
    const std::int64_t before = old ? old->deliveries : 1;
    group.SetPending(id, {.consumer = *consumer,
                          .delivered_at = options.delivered_at,
                          .deliveries = options.deliveries.value_or(
                              options.only_ids ? before : NextStreamCount(txn, before))});
    claimed.push_back(*std::move(answers[i]));
  }
  if (!consumer && txn.IsRedis74()) group.See(args[3], txn.now(), /*is_active=*/false);
  return Reply::Array(std::move(claimed));
}

struct AutoClaimOptions {
  std::int64_t idle_min = 0;
  StreamId start = {};
  std::int64_t count = 100;
  bool only_ids = false;
};

AutoClaimOptions ToAutoClaimOptions(Arguments args) {
  constexpr std::int64_t kCountMax = std::numeric_limits<std::int64_t>::max() / 16;
  AutoClaimOptions options;
  options.idle_min = ToInteger(args[4], "ERR Invalid min-idle-time argument for XAUTOCLAIM");
  options.start = ToFirstStreamId(args[5]);
  for (OptionCursor cursor(args, 6); !cursor.empty();) {
    if (cursor.TakeFlags({{"justid", &options.only_ids}})) continue;
    cursor.Expect("count", 1);
    options.count = ToIntegerFrom(1, cursor.Next(), "ERR COUNT must be > 0");
    if (options.count > kCountMax) ThrowError("ERR COUNT must be > 0");
  }
  return options;
}

Reply XAutoClaim(Transaction& txn, Arguments args) {
  constexpr std::int64_t kLooksPerEntry = 10;
  const AutoClaimOptions options = ToAutoClaimOptions(args);
  Stream stream(txn, args[1]);
  ConsumerGroup group = OpenPending(stream, args);

  StreamId next;
  std::vector<std::pair<StreamId, PendingEntry>> claimed;
  std::vector<Reply> entries;
  std::vector<StreamId> gone;
  std::int64_t looks = options.count * kLooksPerEntry;
  const auto visit = [&](StreamId id, const PendingEntry& entry) {
    if (looks-- == 0 || std::ssize(claimed) + std::ssize(gone) == options.count) {
      next = id;
      return false;
    }
    if (!stream.Has(id)) {
      gone.push_back(id);
    } else if (options.idle_min <= 0 || IdleMs(entry, txn.now()) >= options.idle_min) {
      claimed.emplace_back(id, entry);
      entries.push_back(*FindAnswer(stream, id, options.only_ids));
    }
    return true;
  };
  group.VisitPending(group.number(), {.first = options.start}, Direction::kAscending, visit);

  std::vector<Reply> gone_ids;
  for (StreamId id : gone) {
    group.ErasePending(id);
    gone_ids.push_back(Reply::Bulk(TextOf(id)));
  }
  const std::uint64_t consumer =
      claimed.empty() && !txn.IsRedis74() ? 0 : group.See(args[3], txn.now(), !claimed.empty());
  for (const auto& [id, entry] : claimed) {
    group.SetPending(id, {.consumer = consumer,
                          .delivered_at = txn.now(),
                          .deliveries = options.only_ids ? entry.deliveries
                                                         : NextStreamCount(txn, entry.deliveries)});
  }
  return Reply::Array({Reply::Bulk(TextOf(next)), Reply::Array(std::move(entries)),
                       Reply::Array(std::move(gone_ids))});
}

}  // namespace

std::span<const CommandSpec> StreamGroupCommands() {
  constexpr auto kHelp = CommandFlag::kLoading | CommandFlag::kStale;
  constexpr auto kStream = AclCategory::kStream;

  static constexpr CommandSpec kGroupCommands[] = {
      {"xgroup|create", -5, kGrows, kStream, {2, 2, 1}, XGroupCreate},
      {"xgroup|createconsumer", 5, kGrows, kStream, {2, 2, 1}, XGroupCreateConsumer, {}, kNoEvent},
      {"xgroup|delconsumer", 5, kWrites, kStream, {2, 2, 1}, XGroupDelConsumer},
      {"xgroup|destroy", 4, kWrites, kStream, {2, 2, 1}, XGroupDestroy},
      {"xgroup|help", 2, kHelp, kStream, {}, DataCommandHelp},
      {"xgroup|setid", -5, kWrites, kStream, {2, 2, 1}, XGroupSetId},
  };
  static constexpr CommandSpec kInfoCommands[] = {
      {"xinfo|consumers", 4, kReads, kStream, {2, 2, 1}, XInfoConsumers},
      {"xinfo|groups", 3, kReads, kStream, {2, 2, 1}, XInfoGroups},
      {"xinfo|help", 2, kHelp, kStream, {}, DataCommandHelp},
      {"xinfo|stream", -3, kReads, kStream, {2, 2, 1}, XInfoStream},
  };
  static constexpr CommandSpec kCommands[] = {
      {"xack", -4, kWritesFast | kSimple, kStream, {1, 1, 1}, XAck, {}, kNoEvent},
      {"xautoclaim", -6, kWritesFast, kStream, {1, 1, 1}, XAutoClaim, {}, kNoEvent},
      {"xclaim", -6, kWritesFast, kStream, {1, 1, 1}, XClaim, {}, kNoEvent},
      {.full_name = "xgroup", .arity = -2, .subcommands = kGroupCommands},
      {.full_name = "xinfo", .arity = -2, .subcommands = kInfoCommands},
      {"xpending", -3, kReads, kStream, {1, 1, 1}, XPending},
  };
  return kCommands;
}

}  // namespace seshat
