// XGROUP and XINFO: consumer groups, and what there is to know of a stream.
// Source: Redis 7.0, t_stream.c.
#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_groups.h"
#include "seshat/commands/command_inspection.h"
#include "seshat/types/consumer_group.h"
#include "seshat/types/stream.h"

namespace seshat {
namespace {

[[noreturn]] void ThrowBadSubcommand(Arguments args, std::string_view container) {
  throw CommandError{ErrorQuoting("ERR unknown subcommand or wrong number of arguments for '" +
                                  std::string(QuotableText(args[1]).substr(0, 128)) + "'. Try " +
                                  std::string(container) + " HELP.")};
}

void CheckExists(const ConsumerGroup& group, Arguments args) {
  if (group.exists()) return;
  throw CommandError{ErrorQuoting("NOGROUP No such consumer group '" +
                                  std::string(QuotableText(args[3])) + "' for key name '" +
                                  std::string(QuotableText(args[2])) + "'")};
}

// --- XGROUP.

void CheckExists(const Stream& stream) {
  if (stream.exists()) return;
  throw CommandError{
      Reply::Error("ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you "
                   "may want to use the MKSTREAM option to create an empty stream automatically.")};
}

struct GroupOptions {
  bool may_create_stream = false;  // MKSTREAM
  std::int64_t entries_read = -1;
};

GroupOptions ToGroupOptions(Arguments args, bool for_new_group) {
  GroupOptions options;
  for (std::size_t i = 5; i < args.size(); ++i) {
    if (for_new_group && EqualsIgnoringCase(args[i], "mkstream")) {
      options.may_create_stream = true;
    } else if (i + 1 < args.size() && EqualsIgnoringCase(args[i], "entriesread")) {
      options.entries_read = ToInteger(args[++i]);
      if (options.entries_read < -1) {
        throw CommandError{Reply::Error("ERR value for ENTRIESREAD must be positive or -1")};
      }
    } else {
      ThrowBadSubcommand(args, "XGROUP");
    }
  }
  return options;
}

Reply XGroupCreate(Transaction& txn, Arguments args) {
  constexpr std::size_t kArgumentsMax = 8;
  const GroupOptions options = ToGroupOptions(args, true);
  Stream stream(txn, args[2]);
  if (!options.may_create_stream) CheckExists(stream);
  if (args.size() > kArgumentsMax) ThrowBadSubcommand(args, "XGROUP");
  const StreamId last_id = args[4] == "$" ? stream.state().last_id : ToStreamId(args[4]);
  ConsumerGroup group(stream, args[3]);
  if (group.exists()) {
    throw CommandError{Reply::Error("BUSYGROUP Consumer Group name already exists")};
  }
  if (!stream.exists()) stream.Create();
  group.Create({.last_id = last_id, .entries_read = options.entries_read});
  return Reply::Ok();
}

Reply XGroupSetId(Transaction& txn, Arguments args) {
  const GroupOptions options = ToGroupOptions(args, false);
  Stream stream(txn, args[2]);
  CheckExists(stream);
  ConsumerGroup group(stream, args[3]);
  CheckExists(group, args);
  if (args.size() > 7) ThrowBadSubcommand(args, "XGROUP");
  const StreamId last_id = args[4] == "$" ? stream.state().last_id : ToStreamIdOrEnd(args[4]);
  group.MoveTo({.last_id = last_id, .entries_read = options.entries_read});
  return Reply::Ok();
}

Reply XGroupDestroy(Transaction& txn, Arguments args) {
  Stream stream(txn, args[2]);
  CheckExists(stream);
  ConsumerGroup group(stream, args[3]);
  if (!group.exists()) return Reply::Integer(0);
  group.Destroy();
  return Reply::Integer(1);
}

Reply XGroupCreateConsumer(Transaction& txn, Arguments args) {
  Stream stream(txn, args[2]);
  CheckExists(stream);
  ConsumerGroup group(stream, args[3]);
  CheckExists(group, args);
  if (group.FindConsumer(args[4])) return Reply::Integer(0);
  group.See(args[4], txn.now());
  return Reply::Integer(1);
}

Reply XGroupDelConsumer(Transaction& txn, Arguments args) {
  Stream stream(txn, args[2]);
  CheckExists(stream);
  ConsumerGroup group(stream, args[3]);
  CheckExists(group, args);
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
  if (!stream.exists()) throw CommandError{Reply::Error("ERR no such key")};
  return stream;
}

Reply EntriesReadOf(const GroupPosition& position) {
  return position.entries_read == -1 ? Reply::Null() : Reply::Integer(position.entries_read);
}

// How many entries the group has yet to read. Null: nobody knows.
Reply LagOf(const StreamSummary& stream, const GroupPosition& position) {
  if (stream.state.added_count == 0) return Reply::Integer(0);
  const bool is_counted = position.entries_read != -1 && !stream.HasGapFrom(position.last_id);
  const std::int64_t read = is_counted ? position.entries_read : stream.AddedUpTo(position.last_id);
  if (!is_counted && read == -1) return Reply::Null();
  return Reply::Integer(static_cast<std::int64_t>(stream.state.added_count) - read);
}

// Up to `count` entries, 0 for all. Of a consumer it is clear whose they are.
Reply PendingOf(Transaction& txn, const ConsumerGroup& group, std::uint64_t of,
                std::uint64_t count) {
  std::vector<Reply> pending;
  group.VisitPending(of, {}, Direction::kAscending, [&](StreamId id, const PendingEntry& entry) {
    std::vector<Reply> facts = {Reply::Bulk(TextOf(id))};
    if (of == group.number()) {
      const std::string_view name = group.NameOf(entry.consumer);
      txn.CountReply(name.size());
      facts.push_back(Reply::Bulk(std::string(name)));
    }
    facts.push_back(Reply::Integer(entry.delivered_at.value));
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
    consumers.push_back(Fields(txn)
                            .AddName(consumer_name)
                            .Add("seen-time", Reply::Integer(consumer.seen_at.value))
                            .Add("pel-count", group.PendingCount(consumer.number))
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
  if (args.size() == 3) return std::nullopt;
  const bool has_count = args.size() == 6 && EqualsIgnoringCase(args[4], "count");
  if (!EqualsIgnoringCase(args[3], "full") || (args.size() != 4 && !has_count)) {
    ThrowBadSubcommand(args, "XINFO");
  }
  const std::int64_t count = has_count ? ToInteger(args[5]) : -1;
  return count < 0 ? kUsualCount : static_cast<std::uint64_t>(count);
}

Reply XInfoStream(Transaction& txn, Arguments args) {
  Stream stream = FindStream(txn, args[2]);
  const std::optional<std::uint64_t> full_count = ToFullCount(args);
  const StreamSummary summary = stream.Summary();
  const std::uint64_t pages = ReadHead(txn.Find(args[2])->bytes).last_page + 1;
  Fields fields(txn);
  fields.Add("length", summary.length)
      .Add("radix-tree-keys", pages)
      .Add("radix-tree-nodes", pages)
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
  const ConsumerGroup group(stream, args[3]);
  CheckExists(group, args);
  std::vector<Reply> consumers;
  group.VisitConsumers([&](std::string_view name, const Consumer& consumer) {
    const std::int64_t idle_ms = txn.now().value - consumer.seen_at.value;
    consumers.push_back(Fields(txn)
                            .AddName(name)
                            .Add("pending", group.PendingCount(consumer.number))
                            .Add("idle", Reply::Integer(std::max<std::int64_t>(idle_ms, 0)))
                            .AsMap());
  });
  return Reply::Array(std::move(consumers));
}

}  // namespace

std::span<const CommandSpec> StreamGroupCommands() {
  constexpr auto kGrow = CommandFlag::kWrite | CommandFlag::kDenyOom;
  constexpr auto kWrite = CommandFlag::kWrite;
  constexpr auto kRead = CommandFlag::kReadOnly;
  constexpr auto kHelp = CommandFlag::kLoading | CommandFlag::kStale;
  constexpr auto kStream = AclCategory::kStream;

  static constexpr CommandSpec kGroupCommands[] = {
      {"xgroup|create", -5, kGrow, kStream, {2, 2, 1}, XGroupCreate},
      {"xgroup|createconsumer", 5, kGrow, kStream, {2, 2, 1}, XGroupCreateConsumer},
      {"xgroup|delconsumer", 5, kWrite, kStream, {2, 2, 1}, XGroupDelConsumer},
      {"xgroup|destroy", 4, kWrite, kStream, {2, 2, 1}, XGroupDestroy},
      {"xgroup|help", 2, kHelp, kStream, {}, DataCommandHelp},
      {"xgroup|setid", -5, kWrite, kStream, {2, 2, 1}, XGroupSetId},
  };
  static constexpr CommandSpec kInfoCommands[] = {
      {"xinfo|consumers", 4, kRead, kStream, {2, 2, 1}, XInfoConsumers},
      {"xinfo|groups", 3, kRead, kStream, {2, 2, 1}, XInfoGroups},
      {"xinfo|help", 2, kHelp, kStream, {}, DataCommandHelp},
      {"xinfo|stream", -3, kRead, kStream, {2, 2, 1}, XInfoStream},
  };
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "xgroup", .arity = -2, .subcommands = kGroupCommands},
      {.full_name = "xinfo", .arity = -2, .subcommands = kInfoCommands},
  };
  return kCommands;
}

}  // namespace seshat
