// A shard's side of transactions across shards and of moves of slots. What each step takes and
// answers: proto/seshat/v1/shard.proto. Source: docs/design.md#shards.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "command_runs.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/apply/gathered_rows.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/absent_keys.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/shard_state.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/v1/shard.pb.h"
#include "sessions.h"
#include "waiting_clients.h"

namespace seshat {
namespace {

// Locks and decisions together. They are written with every batch.
constexpr std::size_t kOpenTransactionsMax = 1024;
// Of one step that removes foreign keys: other commands wait for it.
constexpr std::size_t kPurgedRowsMax = 500;
// So few pages are looked up one by one, which needs no thread that may block.
constexpr std::uint64_t kPagesFoundSingly = 8;

Reply Accepted(bool is_accepted) {
  return Reply::Integer(is_accepted ? 1 : 0);
}

// --- What other nodes send is checked before anything changes.

void RequireSound(bool is_sound) {
  if (!is_sound) ThrowError("ERR another node's request is malformed");
}

template <typename Message>
Message Parsed(std::string_view bytes) {
  Message message;
  RequireSound(message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
  return message;
}

void CheckWrite(const v1::ShardWrite& write) {
  for (std::uint32_t database : write.flushed()) RequireSound(database < kDatabaseCount);
  for (const v1::Root& root : write.roots()) RequireSound(IsSoundRoot(root));
  RequireSound(write.places().empty() || DatabasePlaces::Decode(write.places()).has_value());
  DataCommand command;
  for (const std::string& bytes : write.commands()) {
    RequireSound(DecodeDataCommand(bytes, command) && command.kind == DataCommand::Kind::kClient &&
                 DataCommandTable().Resolve(command.arguments));
  }
  if (!write.has_hand_over()) return;
  RequireSound(SlotSet::Decode(write.hand_over().slots()) &&
               write.hand_over().key_counts_size() == kDatabaseCount);
}

// --- Rows.

// `row_key` has the database as SELECT knows it.
Row& FindRoot(Transaction& txn, std::string_view row_key) {
  return txn.rows().Find(InDatabase(row_key, txn.PlaceOf(DatabaseOf(row_key))));
}

DatabaseState& DatabaseAt(Keyspace& rows, int place) {
  return rows.applied().databases[static_cast<std::size_t>(place)];
}

void CountKey(Keyspace& rows, const Row& row, bool will_exist) {
  if (row.exists() == will_exist) return;
  const auto count = [&](std::uint64_t& keys) { keys = will_exist ? keys + 1 : keys - 1; };
  DatabaseState& database = DatabaseAt(rows, DatabaseOf(row.key));
  count(database.key_count);
  if (rows.applied().shard.foreign.Contains(SlotOfRow(row.key))) count(database.foreign_count);
}

void PutRoot(Keyspace& rows, Row& row, const v1::Root& root) {
  const int place = DatabaseOf(row.key);
  const ValueHead old = row.exists() ? ReadHead(row.bytes) : ValueHead();
  ValueHead head = root.row().empty() ? ValueHead() : ReadHead(root.row());
  const bool keeps_tree = root.keeps_pages() && old.tree != 0 && head.tree != 0;
  if (old.tree != 0 && !keeps_tree) rows.EraseTree(place, old.tree, old.last_page);
  if (KindOf(row.key) == RowKind::kValue) CountKey(rows, row, !root.row().empty());
  rows.Edit(row) = root.row();
  if (head.tree == 0) return;
  head.tree = keeps_tree ? old.tree : rows.NewTree();
  WriteHead(rows.Edit(row), head);
  for (const v1::TreePage& page : root.pages()) {
    rows.Edit(rows.Find(PageRowKey(place, head.tree, page.number()))) = page.row();
  }
}

// --- A shard's part of a transaction.

void Rearrange(Transaction& txn, const DatabasePlaces& sources) {
  const DatabasePlaces before = txn.rows().applied().places;
  for (int database = 0; database < kDatabaseCount; ++database) {
    const int other =
        txn.rows().applied().places.DatabaseAt(before.PlaceOf(sources.PlaceOf(database)));
    if (other != database) txn.SwapDatabases(database, other);
  }
}

void ReportChanges(Keyspace& rows, const v1::ShardWrite& write) {
  for (const v1::ChangedKey& changed : write.changes()) {
    KeyChange change{.database = static_cast<int>(changed.database()), .key = changed.key()};
    for (std::string_view event : changed.events()) {
      if (!event.empty()) change.events.push_back({event[0], std::string(event.substr(1))});
    }
    rows.events().changes.push_back(std::move(change));
  }
}

void HandOver(Transaction& txn, const v1::HandOver& hand_over) {
  Keyspace& rows = txn.rows();
  ShardState& shard = rows.applied().shard;
  const SlotSet slots = *SlotSet::Decode(hand_over.slots());
  shard.last_move = hand_over.move();
  if (hand_over.takes()) {
    shard.foreign = shard.foreign.Without(slots);
    for (DatabaseState& database : rows.applied().databases) database.foreign_count = 0;
    return;
  }
  shard.foreign.Add(slots);
  for (int database = 0; database < kDatabaseCount; ++database) {
    DatabaseAt(rows, txn.PlaceOf(database)).foreign_count += hand_over.key_counts(database);
  }
  // The slots may come back. A watched key may have come and gone elsewhere by then.
  AbsentKeys(rows).ForgetAll();
  TurnAwayWaiting(rows);
}

void ApplyWrite(Transaction& txn, const v1::ShardWrite& write) {
  Keyspace& rows = txn.rows();
  rows.applied().revision = std::max(rows.applied().revision, Revision(write.revision()));
  // What was imported so far is gone, or in another database.
  if (!write.flushed().empty() || !write.places().empty()) rows.applied().shard.importing = {};
  if (write.flushed_size() == kDatabaseCount) {
    rows.EraseAll();
  } else {
    for (std::uint32_t database : write.flushed()) {
      rows.EraseDatabase(txn.PlaceOf(static_cast<int>(database)));
    }
  }
  for (const v1::Root& root : write.roots()) {
    Row& row = FindRoot(txn, root.row_key());
    PutRoot(rows, row, root);
    if (KindOf(row.key) != RowKind::kValue) continue;
    txn.SelectPlace(DatabaseOf(row.key));
    txn.ForgetAbsence(UserKeyOf(row.key));
    rows.NoteChange(row);
  }
  if (!write.places().empty()) Rearrange(txn, *DatabasePlaces::Decode(write.places()));
  DataCommand command;
  for (const std::string& bytes : write.commands()) {
    if (!DecodeDataCommand(bytes, command)) continue;
    RunDataCommand(command, rows, {.entry_time = txn.now(), .limits = txn.limits()});
  }
  if (rows.reports_keys()) ReportChanges(rows, write);
  if (write.has_hand_over()) HandOver(txn, write.hand_over());
}

// --- Steps.

Reply AddLock(ShardState& shard, const v1::SlotLock& message) {
  const std::optional<SlotLock> lock = FromProto(message);
  RequireSound(lock && shard.LockOf(lock->holder) == nullptr);
  if (shard.locks.size() + shard.decisions.size() >= kOpenTransactionsMax) return Accepted(false);
  shard.locks.push_back(*lock);
  return Reply::Integer(shard.Holds(lock->holder) ? 1 : 2);
}

Reply ExtendLock(ShardState& shard, const v1::SlotLock& message) {
  const std::optional<SlotLock> more = FromProto(message);
  RequireSound(more.has_value());
  const auto own = std::ranges::find(shard.locks, more->holder, &SlotLock::holder);
  // Younger locks that wait for this one anyway may wait for more of it.
  for (auto other = shard.locks.begin(); own != shard.locks.end() && other != shard.locks.end();
       ++other) {
    if (other == own || (other > own && other->scope.Overlaps(own->scope))) continue;
    if (other->scope.Overlaps(more->scope)) return Accepted(false);
  }
  if (own != shard.locks.end()) own->scope.Add(more->scope);
  return Accepted(own != shard.locks.end());
}

void Unlock(Keyspace& rows, const TransactionId& id) {
  ShardState& shard = rows.applied().shard;
  std::erase_if(shard.locks, [&](const SlotLock& lock) { return lock.holder == id; });
  if (shard.importing == id) shard.importing = {};
  ResumeWaiting(rows);
}

Reply Decide(Transaction& txn, const TransactionId& id, v1::Decision& decision) {
  for (const v1::ShardWrite& write : decision.writes()) CheckWrite(write);
  Keyspace& rows = txn.rows();
  ShardState& shard = rows.applied().shard;
  if (!shard.Holds(id) && shard.importing != id) return Accepted(false);
  Unlock(rows, id);
  if (decision.session() != 0) {
    KeptReplies replies(rows, decision.session());
    if (std::optional<Reply> kept = replies.Find(decision.number())) return Reply::Array({*kept});
    replies.Keep({decision.session(), decision.number(), decision.number()}, decision.reply());
  }
  v1::Decision for_others;
  for (v1::ShardWrite& write : *decision.mutable_writes()) {
    if (GroupId(write.shard()) == id.home) {
      ApplyWrite(txn, write);
    } else {
      *for_others.add_writes() = std::move(write);
    }
  }
  if (!for_others.writes().empty()) {
    shard.decisions.push_back(id);
    rows.Edit(rows.Find(DecisionRowKey(id))) = for_others.SerializeAsString();
  }
  return Accepted(true);
}

Reply FinishTransaction(Transaction& txn, const TransactionId& id, const v1::ShardWrite& write) {
  CheckWrite(write);
  std::vector<KeyChange>& changes = txn.rows().events().changes;
  const std::size_t first_change = changes.size();
  if (txn.rows().applied().shard.Holds(id)) ApplyWrite(txn, write);
  for (KeyChange& change : std::span(changes).subspan(first_change)) {
    change.is_repeated = change.is_flush;
  }
  Unlock(txn.rows(), id);
  return Accepted(true);
}

Reply AbortTransaction(Keyspace& rows, const TransactionId& id) {
  if (std::ranges::count(rows.applied().shard.decisions, id) > 0) return Accepted(false);
  Unlock(rows, id);
  return Accepted(true);
}

Reply ForgetDecision(Keyspace& rows, const TransactionId& id) {
  if (std::erase(rows.applied().shard.decisions, id) > 0) {
    rows.Edit(rows.Find(DecisionRowKey(id))).clear();
  }
  return Accepted(true);
}

Reply BeginImport(ShardState& shard, const TransactionId& id, std::uint64_t move) {
  // The source may have finished a FLUSHALL that is still to come here. It would remove newer keys.
  const bool may_be_flushed = std::ranges::any_of(
      shard.locks, [](const SlotLock& lock) { return lock.scope.slots.IsAll(); });
  if (move <= shard.last_move || may_be_flushed) return Accepted(false);
  shard.importing = id;
  return Accepted(true);
}

Reply Import(Transaction& txn, const TransactionId& id, const v1::ShardWrite& write) {
  Keyspace& rows = txn.rows();
  if (rows.applied().shard.importing != id) return Accepted(false);
  for (const v1::Root& root : write.roots()) {
    RequireSound(IsSoundRoot(root) &&
                 rows.applied().shard.foreign.Contains(SlotOfRow(root.row_key())));
  }
  rows.applied().revision = std::max(rows.applied().revision, Revision(write.revision()));
  for (const v1::Root& root : write.roots()) PutRoot(rows, FindRoot(txn, root.row_key()), root);
  std::vector<Reply> facts = {Reply::Integer(txn.now().value)};
  for (int database = 0; database < kDatabaseCount; ++database) {
    facts.push_back(Reply::Integer(
        static_cast<std::int64_t>(DatabaseAt(rows, txn.PlaceOf(database)).foreign_count)));
  }
  return Reply::Array(std::move(facts));
}

Reply Purge(Keyspace& rows, const TransactionId& id, const std::string& from) {
  if (rows.applied().shard.importing != id) return Accepted(false);
  std::vector<std::string> row_keys;
  for (const RowRange& range : RootRanges(rows.applied().shard.foreign)) {
    if (range.end <= from || row_keys.size() == kPurgedRowsMax) continue;
    rows.Scan(std::max(range.first, from), range.end,
              [&](std::string_view row_key, std::string_view /*row*/) {
                row_keys.emplace_back(row_key);
                return row_keys.size() < kPurgedRowsMax;
              });
  }
  for (const std::string& row_key : row_keys) PutRoot(rows, rows.Find(row_key), {});
  if (row_keys.size() < kPurgedRowsMax) return Accepted(true);
  return Reply::Bulk(row_keys.back().substr(0, 8));  // without the user's key, which may be long
}

Reply RunShardStep(Transaction& txn, Arguments args) {
  auto step = Parsed<v1::ShardStep>(args[1]);
  const TransactionId id = FromProto(step.id());
  RequireSound(id != TransactionId() || step.has_purge());
  Keyspace& rows = txn.rows();
  if (step.has_lock()) return AddLock(rows.applied().shard, step.lock());
  if (step.has_extend()) return ExtendLock(rows.applied().shard, step.extend());
  if (step.has_decide()) return Decide(txn, id, *step.mutable_decide());
  if (step.has_finish()) return FinishTransaction(txn, id, step.finish());
  if (step.has_abort()) return AbortTransaction(rows, id);
  if (step.has_forget()) return ForgetDecision(rows, id);
  if (step.has_begin_import()) return BeginImport(rows.applied().shard, id, step.begin_import());
  if (step.has_import()) return Import(txn, id, step.import());
  RequireSound(step.has_purge());
  return Purge(rows, id, step.purge());
}

// --- Reads.

// Threads: owned by its user.
class RootReader {
 public:
  RootReader(Transaction& txn, v1::FetchReply& reply) : txn_(txn), reply_(reply) {}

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
      return true;
    };
    if (end - request.first_page() > kPagesFoundSingly) {
      return txn_.rows().Scan(key_of(request.first_page()), key_of(end), add);
    }
    for (std::uint64_t number = request.first_page(); number < end; ++number) {
      if (const Row& page = txn_.rows().Find(key_of(number)); page.exists()) {
        add(page.key, page.bytes);
      }
    }
  }

  void ReadDatabase(int database) {
    const std::string values = RowPrefix(RowKind::kValue, txn_.PlaceOf(database));
    txn_.ScanKeys(values, PrefixEnd(values), [&](std::string_view row_key, std::string_view row) {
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
    if (bytes_ > kTransactionBytesMax) throw CommandError{TooLargeAcrossShards()};
  }

  Transaction& txn_;
  v1::FetchReply& reply_;
  std::size_t bytes_ = 0;
};

Reply Fetch(Transaction& txn, Arguments args) {
  const auto request = Parsed<v1::FetchRequest>(args[1]);
  txn.LoadApplied();
  const AppliedState& applied = txn.rows().applied();
  const TransactionId id = FromProto(request.id());
  if (applied.shard.LockOf(id) == nullptr) return ReplyOf(TurnedAway::kLocked);  // it was aborted
  if (!applied.shard.Holds(id)) throw NotYet{};
  v1::FetchReply reply;
  RootReader reader(txn, reply);
  for (const v1::RootRequest& root : request.roots()) reader.Read(root);
  for (std::uint32_t database : request.databases()) {
    RequireSound(database < kDatabaseCount);
    reader.ReadDatabase(static_cast<int>(database));
  }
  // A locked key does not expire, so this must not wait for that.
  Transaction watcher(txn.rows(), {.now = txn.now(), .due_is_gone = true});
  for (const v1::WatchedKey& watched : request.watched()) {
    RequireSound(watched.database() < kDatabaseCount);
    watcher.SelectDatabase(static_cast<int>(watched.database()));
    if (!watcher.IsUnchanged(watched.key(), Revision(watched.revision()))) {
      reply.set_watched_changed(true);
    }
  }
  reply.set_foreign_slots(applied.shard.foreign.Encode());
  reply.set_index(applied.index.value());
  reply.set_revision(applied.revision.value());
  reply.set_time_ms(std::max(txn.now(), applied.clock).value);
  for (int database = 0; database < kDatabaseCount; ++database) {
    reply.add_key_counts(DatabaseAt(txn.rows(), txn.PlaceOf(database)).ServedCount());
  }
  return Reply::Bulk(reply.SerializeAsString());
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

// A read with Merge::kSortByKey holds all locks itself, so it waits for none.
SlotSet SlotsOfPart(Arguments args) {
  const CommandSpec* const spec = DataCommandTable().Find(args[1]);
  return spec != nullptr && spec->data.merge == Merge::kSortByKey ? SlotSet() : SlotSet::All();
}

Reply ReadPart(Transaction& txn, Arguments args) {
  const auto spec = DataCommandTable().Resolve(args.subspan(1));
  RequireSound(spec && Has((*spec)->flags, CommandFlag::kReadOnly));
  txn.LoadApplied();
  Reply part = Reply::Array({Reply::Bulk(txn.rows().applied().shard.foreign.Complement().Encode()),
                             Reply::Integer(static_cast<std::int64_t>(txn.KeyCount()))});
  part.items.push_back((*spec)->run(txn, args.subspan(1)));
  return part;
}

}  // namespace

std::span<const CommandSpec> ShardCommands() {
  constexpr DataPolicy kPart{.awaited_slots = SlotsOfPart};
  static constexpr CommandSpec kCommands[] = {
      {kAwaitChange, -3, CommandFlag::kBetweenNodes, {}, {}, AwaitChange},
      {kFetch, 2, CommandFlag::kBetweenNodes, {}, {}, Fetch},
      {kReadPart, -2, CommandFlag::kBetweenNodes, {}, {}, ReadPart, {}, kPart},
      {kShardStep, 2, CommandFlag::kBetweenNodes | CommandFlag::kWrite, {}, {}, RunShardStep},
  };
  return kCommands;
}

}  // namespace seshat
