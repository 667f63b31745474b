// What other nodes read from a shard for commands across shards (proto/seshat/v1/shard.proto).
#include <fmt/format.h>

#include <algorithm>
#include <string>

#include "command_runs.h"
#include "moves/foreign_listing.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/apply/shard_messages.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/key_layout.h"
#include "shard_writes.h"

namespace seshat {
namespace {

// So few pages are looked up one by one, which needs no thread that may block.
constexpr std::uint64_t kPagesFoundSingly = 8;

// Threads: owned by its user.
class RootReader {
 public:
  // `bytes_max`: as in FetchRequest.
  RootReader(Transaction& txn, v1::FetchReply& reply, std::size_t bytes_max)
      : txn_(txn), reply_(reply), bytes_max_(bytes_max) {}

  bool IsFull() const { return bytes_max_ != 0 && bytes_ > bytes_max_; }

  void Read(const v1::RootRequest& request) {
    RequireSound(IsRootKey(request.row_key()) && request.first_page() > 0);
    const Row& row = FindRoot(txn_, request.row_key());
    v1::Root& root = Add(request.row_key(), row.bytes);
    const ValueHead head = row.exists() ? ReadHead(row.bytes) : ValueHead();
    const std::uint64_t end = std::min(request.end_page(), head.last_page + 1);
    if (request.first_page() >= end) return;
    const auto key_of = [&](std::uint64_t page) {
      return PageRowKey(DatabaseOf(row.key), head.tree, page);
    };
    const auto add = [&](std::string_view row_key, std::string_view bytes) {
      Count(bytes.size());
      AddPage(root, row_key, bytes);
      const std::uint64_t next = PageOfRow(row_key) + 1;
      if (IsFull() && next < end) reply_.set_next_page(next);
      return !IsFull();
    };
    if (end - request.first_page() > kPagesFoundSingly) {
      return txn_.rows().Scan(key_of(request.first_page()), key_of(end), add);
    }
    for (std::uint64_t number = request.first_page(); number < end; ++number) {
      const Row& page = txn_.rows().Find(key_of(number));
      if (page.exists() && !add(page.key, page.bytes)) return;
    }
  }

  void ReadDatabase(std::uint32_t database) {
    RequireSound(database < kDatabaseCount);
    const RowRange all =
        RowsOfSlots(RowKind::kValue, static_cast<int>(database), *SlotSet::All().begin());
    Scan(all.first, all.end, SIZE_MAX);
  }

  void Scan(std::string_view first, std::string_view end, std::size_t bytes_max) {
    RequireSound(first.size() >= 2 && KindOf(first) == RowKind::kValue &&
                 DatabaseOf(first) < kDatabaseCount && end.starts_with(first.substr(0, 2)));
    const int database = DatabaseOf(first);
    const int place = txn_.PlaceOf(database);
    const std::size_t before = bytes_;
    txn_.ScanKeys(InDatabase(first, place), InDatabase(end, place),
                  [&](std::string_view row_key, std::string_view row) {
                    if (bytes_ - before > bytes_max) {
                      reply_.set_scan_next(InDatabase(row_key, database));
                      return false;
                    }
                    Add(InDatabase(row_key, database), row);
                    return true;
                  });
  }

 private:
  v1::Root& Add(const std::string& row_key, std::string_view row) {
    Count(row_key.size() + row.size());
    v1::Root& root = *reply_.add_roots();
    root.set_row_key(row_key);
    root.set_row(std::string(row));
    return root;
  }

  void Count(std::size_t bytes) {
    bytes_ += bytes;
    if (bytes_ <= kTransactionBytesMax) return;
    ThrowError(fmt::format(
        "ERR a command on several shards may read {} MiB at once from another node; not applied",
        kTransactionBytesMax >> 20));
  }

  Transaction& txn_;
  v1::FetchReply& reply_;
  const std::size_t bytes_max_;
  std::size_t bytes_ = 0;
};

void CheckWatched(Transaction& txn, const v1::FetchRequest& request, v1::FetchReply& reply) {
  // A locked key does not expire, so this must not wait for that.
  Transaction watcher(txn.rows(), {.now = txn.now(), .due_is_gone = true});
  for (int i = 0; i < request.watched_size(); ++i) {
    const v1::WatchedKey& watched = request.watched(i);
    RequireSound(watched.database() < kDatabaseCount);
    watcher.SelectDatabase(static_cast<int>(watched.database()));
    if (watcher.IsUnchanged(watched.key(), Revision(watched.revision()))) continue;
    reply.set_watched_changed(true);
    reply.add_changed_watches(static_cast<std::uint32_t>(i));
  }
}

// The holder of the lock may change rows that the guards of these bundles rely on.
void NameOvertaken(const ShardState& shard, const SlotLock& lock, v1::FetchReply& reply) {
  const auto is_locked = [&](KeyMark key) { return lock.scope.slots.Contains(SlotOfMark(key)); };
  for (const ParkedPart& part : shard.parts) {
    if (std::ranges::any_of(part.exclusive_keys, is_locked)) {
      *reply.add_overtaken() = ToProto(part.bundle);
    }
  }
}

Reply Fetch(Transaction& txn, Arguments args) {
  const auto request = Parsed<v1::FetchRequest>(args[1]);
  txn.LoadApplied();
  const AppliedState& applied = txn.rows().applied();
  const TransactionId id = FromProto(request.id());
  if (request.has_id()) {
    if (applied.shard.LockOf(id) == nullptr) return ReplyOf(TurnedAway::kLocked);  // it was aborted
    if (!applied.shard.Holds(id)) throw NotYet{};
  }
  v1::FetchReply reply;
  RootReader reader(txn, reply, request.bytes_max());
  for (RowReadAhead ahead = ReadRootsAhead(txn, request.roots());
       const v1::RootRequest& root : request.roots()) {
    if (reader.IsFull()) break;
    reader.Read(root);
    ahead.Advance();
  }
  for (std::uint32_t database : request.databases()) reader.ReadDatabase(database);
  if (request.has_scan()) {
    reader.Scan(request.scan().first(), request.scan().end(), request.scan().bytes_max());
  }
  CheckWatched(txn, request, reply);
  if (request.has_validate()) {
    const std::optional<ReadSet> reads = FromProto(request.validate());
    RequireSound(reads && txn.changes() != nullptr);
    reply.set_is_valid(txn.changes()->Validate(*reads, applied.shard, txn.now(), id) ==
                       Validity::kValid);
  }
  reply.set_foreign_slots(applied.shard.foreign.Encode());
  reply.set_locked_slots(applied.shard.LockedByOthers(id).Encode());
  reply.set_has_parts(!applied.shard.parts.empty());
  if (request.has_id()) NameOvertaken(applied.shard, *applied.shard.LockOf(id), reply);
  if (!applied.clock_shift && txn.rows().AtLevel(kFeatureLevelKeptReplies)) {
    reply.set_clock_correction(applied.clock_correction);
  }
  reply.set_index(applied.index.value());
  reply.set_revision(applied.revision.value());
  reply.set_time_ms(std::max(txn.now(), applied.clock).value);
  for (int database = 0; database < kDatabaseCount; ++database) {
    reply.add_key_counts(DatabaseAt(txn.rows(), txn.PlaceOf(database)).ServedCount());
  }
  return Reply::Bulk(reply.SerializeAsString());
}

SlotSet SlotsToAwait(Arguments args) {
  return SlotSet::Decode(args[1]).value_or(SlotSet());
}

// The executor has waited (DataPolicy::awaited_slots).
Reply AwaitLocks(Transaction& /*txn*/, Arguments /*args*/) {
  return Reply::Ok();
}

Reply AwaitChange(Transaction& txn, Arguments args) {
  txn.LoadApplied();
  for (std::size_t i = 1; i + 1 < args.size(); i += 2) {
    RequireSound(IsRootKey(args[i]));
    if (txn.rows().applied().shard.foreign.Contains(SlotOfRow(args[i]))) return Reply::Ok();
    const Row& row = FindRoot(txn, args[i]);
    const Revision revision = row.exists() ? ReadHead(row.bytes).revision : Revision();
    if (revision != Revision(static_cast<std::uint64_t>(ToInteger(args[i + 1]))))
      return Reply::Ok();
  }
  throw NotYet{};
}

// Without pinned views, a read with Merge::kSortByKey holds all locks itself, so it waits for none.
SlotSet SlotsOfPart(Arguments args) {
  const CommandSpec* const spec = DataCommandTable().Find(args[1]);
  return spec != nullptr && spec->data.merge == Merge::kSortByKey ? SlotSet() : SlotSet::All();
}

Reply ReadPart(Transaction& txn, Arguments args) {
  const auto spec = DataCommandTable().Resolve(args.subspan(1));
  RequireSound(spec && Has((*spec)->flags, CommandFlag::kReadOnly));
  txn.LoadApplied();
  if (const AppliedState& applied = txn.rows().applied(); !txn.budget().is_limited()) {
    txn.rows().SetBudget(CommandBudget::AtLevel(applied.feature_level, applied.command_bytes_max));
  }
  Reply part = Reply::Array({Reply::Bulk(txn.rows().applied().shard.foreign.Complement().Encode()),
                             Reply::Integer(static_cast<std::int64_t>(txn.KeyCount()))});
  part.items.push_back((*spec)->run(txn, args.subspan(1)));
  return part;
}

}  // namespace

std::span<const CommandSpec> ShardReadCommands() {
  constexpr DataPolicy kLocks{.awaited_slots = SlotsToAwait};
  constexpr DataPolicy kPart{.awaited_slots = SlotsOfPart};
  static constexpr CommandSpec kCommands[] = {
      {kAwaitChange, -3, CommandFlag::kBetweenNodes, {}, {}, AwaitChange},
      {.full_name = kAwaitLocks,
       .arity = 2,
       .flags = CommandFlag::kBetweenNodes,
       .run = AwaitLocks,
       .data = kLocks,
       .level = kFeatureLevelBounded},
      {kFetch, 2, CommandFlag::kBetweenNodes, {}, {}, Fetch},
      {.full_name = kListForeign,
       .arity = 5,
       .flags = CommandFlag::kBetweenNodes,
       .run = ListForeignRows,
       .level = kFeatureLevelKeptReplies},
      {kReadPart, -2, CommandFlag::kBetweenNodes, {}, {}, ReadPart, {}, kPart},
  };
  return kCommands;
}

}  // namespace seshat
