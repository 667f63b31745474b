// XDELEX, XACKDEL, XNACK, and trimming with DELREF or ACKED.
#include "stream_references.h"

#include <algorithm>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "command_groups.h"
#include "seshat/types/consumer_group.h"

namespace seshat {
namespace {

// All consumer groups of a stream. Threads: owned by its user. Lifetime: of the stream.
class GroupReferences {
 public:
  GroupReferences(Transaction& txn, Stream& stream)
      : txn_(txn), stream_(stream), names_(GroupNames(stream)) {
    for (const std::string& name : names_) {
      txn.Hold(name.size());
      const ConsumerGroup group(stream, name);
      read_by_all_ = std::min(read_by_all_, group.position().last_id);
      if (group.PendingCount(group.number()) > 0) with_pending_.push_back(group);
    }
  }

  bool IsUnread(StreamId id) const { return id > read_by_all_; }

  bool IsPending(StreamId id) const {
    txn_.budget().Step(with_pending_.size());
    return std::ranges::any_of(with_pending_, [&](const ConsumerGroup& group) {
      return group.FindPending(id).has_value();
    });
  }

  void Erase(StreamId id) {
    txn_.budget().Step(with_pending_.size());
    for (ConsumerGroup& group : with_pending_) group.ErasePending(id);
  }

  // Those to the oldest `count` entries. References to entries that were removed earlier stay.
  void EraseFirst(std::uint64_t count) {
    const StreamElements entries = stream_.Elements(StreamPart::kEntries);
    const StreamIdRange range{.first = stream_.FindEnd(Direction::kAscending).value()};
    for (ConsumerGroup& group : with_pending_) {
      std::vector<StreamId> ids;
      group.VisitPending(group.number(), range, Direction::kAscending, [&](StreamId id, auto&) {
        if (entries.CountBelow(BytesOf(id)) >= count) return false;
        txn_.Hold(0);
        if (stream_.Has(id)) ids.push_back(id);
        return true;
      });
      for (const StreamId id : ids) group.ErasePending(id);
    }
  }

 private:
  Transaction& txn_;
  Stream& stream_;
  const std::vector<std::string> names_;  // the groups have views of them
  std::vector<ConsumerGroup> with_pending_;
  StreamId read_by_all_ = kHighestStreamId;
};

// numids id [id ...]
Arguments NextIds(OptionCursor& cursor, std::string_view if_invalid, std::string_view if_too_few) {
  const auto count = static_cast<std::size_t>(ToIntegerFrom(1, cursor.Next(), if_invalid));
  if (count > cursor.rest().size()) ThrowError(if_too_few);
  return cursor.Next(count);
}

std::vector<StreamId> ToStreamIds(Arguments texts) {
  std::vector<StreamId> ids;
  for (const std::string_view text : texts) ids.push_back(ToStreamId(text));
  return ids;
}

// --- XDELEX and XACKDEL.

// The reply for one id.
enum class EntryRemoval { kNotFound = -1, kRemoved = 1, kReferenced = 2 };

// `group`: for XACKDEL, the one that acknowledges each entry first.
Reply RemoveEntries(Transaction& txn, Stream& stream, ConsumerGroup* group, OptionCursor cursor) {
  std::optional<ReferencePolicy> policy;
  Arguments ids;
  while (!cursor.empty()) {
    if (TakeReferencePolicy(txn, cursor, policy)) continue;
    cursor.Expect("ids", 1);
    ids = NextIds(cursor, "ERR Number of IDs must be a positive integer",
                  "ERR The `numids` parameter must match the number of arguments");
  }
  txn.Hold(0, ids.size());
  std::vector<Reply> replies(ids.size(),
                             Reply::Integer(std::to_underlying(EntryRemoval::kNotFound)));
  if (!stream.exists() || (group != nullptr && !group->exists())) {
    return Reply::Array(std::move(replies));
  }
  std::optional<GroupReferences> references;
  if (policy && policy != ReferencePolicy::kKeep) references.emplace(txn, stream);
  const auto remove = [&](StreamId id) {
    if (group != nullptr && !group->ErasePending(id)) return EntryRemoval::kNotFound;
    if (policy == ReferencePolicy::kAcked &&
        (references->IsUnread(id) || references->IsPending(id))) {
      return EntryRemoval::kReferenced;
    }
    if (policy == ReferencePolicy::kDelete) references->Erase(id);
    const bool existed = stream.Erase(id);
    if (existed) txn.event_names().name = "xdel";
    return existed || group != nullptr ? EntryRemoval::kRemoved : EntryRemoval::kNotFound;
  };
  auto reply = replies.begin();
  for (const StreamId id : ToStreamIds(ids))
    *reply++ = Reply::Integer(std::to_underlying(remove(id)));
  return Reply::Array(std::move(replies));
}

Reply XDelEx(Transaction& txn, Arguments args) {
  Stream stream(txn, args[1]);
  return RemoveEntries(txn, stream, nullptr, OptionCursor(args, 2));
}

Reply XAckDel(Transaction& txn, Arguments args) {
  Stream stream(txn, args[1]);
  ConsumerGroup group(stream, args[2]);
  return RemoveEntries(txn, stream, &group, OptionCursor(args, 3));
}

// --- XNACK.

struct NackOptions {
  Arguments ids = {};
  bool undoes_delivery = false;                 // SILENT
  std::optional<std::int64_t> deliveries = {};  // FATAL or RETRYCOUNT
  bool may_create = false;                      // FORCE
};

NackOptions ToNackOptions(Arguments args) {
  auto options = ToChoice<NackOptions>(
      args[3],
      {{"silent", {.undoes_delivery = true}}, {"fail", {}}, {"fatal", {.deliveries = INT64_MAX}}},
      "ERR mode must be SILENT, FAIL, or FATAL");
  for (OptionCursor cursor(args, 4); !cursor.empty();) {
    if (cursor.Take("ids", 1)) {
      options.ids = NextIds(cursor, "ERR numids must be a positive integer",
                            "ERR number of IDs doesn't match numids");
    } else if (cursor.Take("retrycount", 1)) {
      options.deliveries =
          AtLeast(0, cursor.NextInteger(), "ERR Invalid RETRYCOUNT value, must be >= 0");
    } else if (!cursor.TakeFlags({{"force", &options.may_create}})) {
      ThrowQuoting("ERR Unrecognized XNACK option '{}'", cursor.Next());
    }
  }
  if (options.ids.empty()) ThrowError("ERR syntax error, expected IDS keyword");
  return options;
}

// A released entry belongs to the consumer with the empty name, because the format that DUMP and
// exports write needs an owner. Its delivery time is 0, so that it can be claimed at once.
Reply XNack(Transaction& txn, Arguments args) {
  Stream stream(txn, args[1]);
  ConsumerGroup group(stream, args[2]);
  if (!group.exists()) {
    ThrowQuoting("NOGROUP No such key '{}' or consumer group '{}'", args[1], args[2]);
  }
  const NackOptions options = ToNackOptions(args);
  std::int64_t released = 0;
  for (const StreamId id : ToStreamIds(options.ids)) {
    const std::optional<PendingEntry> old = group.FindPending(id);
    if (!old && !(options.may_create && stream.Has(id))) continue;
    std::int64_t deliveries = old ? old->deliveries : 0;
    if (options.undoes_delivery && deliveries > 0) --deliveries;
    const std::optional<Consumer> unnamed = group.FindConsumer("");
    group.SetPending(id, {.consumer = unnamed ? unnamed->number : group.AddConsumer("", txn.now()),
                          .deliveries = options.deliveries.value_or(deliveries)});
    ++released;
  }
  return Reply::Integer(released);
}

constexpr CommandSpec ReferenceRow(std::string_view name, int arity, DataFunction run) {
  return {.full_name = name,
          .arity = arity,
          .flags = kWritesFast,
          .categories = AclCategory::kStream,
          .keys = {1, 1, 1},
          .run = run,
          .data = kNoEvent,
          .level = kFeatureLevelResilient};
}

}  // namespace

bool TakeReferencePolicy(Transaction& txn, OptionCursor& cursor,
                         std::optional<ReferencePolicy>& policy) {
  if (policy || !txn.rows().AtLevel(kFeatureLevelResilient)) return false;
  if (cursor.Take("keepref")) {
    policy = ReferencePolicy::kKeep;
  } else if (cursor.Take("delref")) {
    policy = ReferencePolicy::kDelete;
  } else if (cursor.Take("acked")) {
    policy = ReferencePolicy::kAcked;
  }
  return policy.has_value();
}

std::uint64_t TrimWithReferences(Transaction& txn, Stream& stream, ReferencePolicy policy,
                                 std::uint64_t count, std::optional<StreamId> end,
                                 std::uint64_t passed_max) {
  if (count == 0) return 0;
  GroupReferences references(txn, stream);
  StreamElements entries = stream.Elements(StreamPart::kEntries);
  if (policy == ReferencePolicy::kDelete) {
    references.EraseFirst(count);
    entries.EraseFirst(count);
    return count;
  }
  // Entries before the first pending one are removed as a range, which is much cheaper.
  std::uint64_t leading = 0;
  std::vector<StreamId> others;
  std::uint64_t passed = 0;
  entries.Visit({}, Direction::kAscending, [&](std::string_view key, std::string_view) {
    const StreamId id = ReadStreamId(key);
    if (references.IsUnread(id) || (end && id >= *end)) return false;
    if (references.IsPending(id)) {
      if (++passed > passed_max) return false;
    } else if (passed > 0) {
      txn.Hold(0);
      others.push_back(id);
    } else {
      ++leading;
    }
    return leading + others.size() < count;
  });
  entries.EraseFirst(leading);
  for (const StreamId id : others) entries.Erase(BytesOf(id));
  return leading + others.size();
}

std::span<const CommandSpec> StreamReferenceCommands() {
  static constexpr CommandSpec kCommands[] = {
      ReferenceRow("xackdel", -6, XAckDel),
      ReferenceRow("xdelex", -5, XDelEx),
      ReferenceRow("xnack", -7, XNack),
  };
  return kCommands;
}

}  // namespace seshat
