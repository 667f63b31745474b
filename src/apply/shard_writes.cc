#include "shard_writes.h"

#include <algorithm>
#include <string>
#include <utility>

#include "command_runs.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/apply/shard_messages.h"
#include "seshat/keyspace/absent_keys.h"
#include "seshat/keyspace/key_layout.h"
#include "waiting/waiting_clients.h"

namespace seshat {
namespace {

void CountKey(Keyspace& rows, const Row& row, bool will_exist) {
  if (row.exists() == will_exist) return;
  const auto count = [&](std::uint64_t& keys) { keys = will_exist ? keys + 1 : keys - 1; };
  DatabaseState& database = DatabaseAt(rows, DatabaseOf(row.key));
  count(database.key_count);
  if (rows.applied().shard.foreign.Contains(SlotOfRow(row.key))) count(database.foreign_count);
}

void Rearrange(Transaction& txn, const DatabasePlaces& sources) {
  const DatabasePlaces before = txn.rows().applied().places;
  for (int database = 0; database < kDatabaseCount; ++database) {
    const int other =
        txn.rows().applied().places.DatabaseAt(before.PlaceOf(sources.PlaceOf(database)));
    if (other != database) txn.SwapDatabases(database, other);
  }
}

bool MayFlushRoots(Keyspace& rows, const v1::ShardWrite& write) {
  if (write.flushed().empty()) return false;
  if (!rows.AtLevel(kFeatureLevelResilient) || !write.roots().empty()) return true;
  const AppliedState& applied = rows.applied();
  bool has_roots = false;
  for (const int place : applied.places.Sorted()) {
    const auto database = static_cast<std::uint32_t>(applied.places.DatabaseAt(place));
    // A flush that leaves no key erases all databases.
    if (applied.KeyCount() > 0 && std::ranges::count(write.flushed(), database) == 0) continue;
    if (DatabaseAt(rows, place).key_count > 0) return true;
    // An import may bring a second root before its key.
    const std::string members = RowPrefix(RowKind::kMembers, place);
    rows.Scan(members, PrefixEnd(members), [&](std::string_view, std::string_view) {
      has_roots = true;
      return false;
    });
  }
  return has_roots;
}

void ReportChanges(Keyspace& rows, const v1::ShardWrite& write) {
  for (const v1::ChangedKey& changed : write.changes()) {
    KeyChange change{.database = static_cast<int>(changed.database()),
                     .key = changed.key(),
                     .session = changed.session(),
                     .number = changed.number()};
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

}  // namespace

void CheckWrite(const v1::ShardWrite& write) {
  for (std::uint32_t database : write.flushed()) RequireSound(database < kDatabaseCount);
  for (const v1::Root& root : write.roots()) RequireSound(IsSoundRoot(root));
  RequireSound(write.places().empty() ||
               std::ranges::is_permutation(write.places(), DatabasePlaces().Encode()));
  DataCommand command;
  for (const std::string& bytes : write.commands()) {
    RequireSound(DecodeDataCommand(bytes, command) && command.kind == DataCommand::Kind::kClient &&
                 DataCommandTable().Resolve(command.arguments));
  }
  if (!write.has_hand_over()) return;
  RequireSound(SlotSet::Decode(write.hand_over().slots()) &&
               write.hand_over().key_counts_size() == kDatabaseCount);
}

Row& FindRoot(Transaction& txn, std::string_view row_key) {
  return txn.rows().Find(InDatabase(row_key, txn.PlaceOf(DatabaseOf(row_key))));
}

DatabaseState& DatabaseAt(Keyspace& rows, int place) {
  return rows.applied().At(place);
}

std::set<std::uint64_t> TreesTakenBy(const v1::ShardWrite& write) {
  std::set<std::uint64_t> trees;
  for (const v1::Root& root : write.roots()) {
    if (root.tree() != 0) trees.insert(root.tree());
  }
  return trees;
}

void PutRoot(Keyspace& rows, Row& row, const v1::Root& root, const std::set<std::uint64_t>& taken) {
  const int place = DatabaseOf(row.key);
  const ValueHead old = row.exists() ? ReadHead(row.bytes) : ValueHead();
  ValueHead head = root.row().empty() ? ValueHead() : ReadHead(root.row());
  const bool keeps_tree = root.keeps_pages() && old.tree != 0 && head.tree != 0;
  if (old.tree != 0 && !keeps_tree && !taken.contains(old.tree))
    rows.EraseTree(place, old.tree, old.last_page);
  if (KindOf(row.key) == RowKind::kValue) CountKey(rows, row, !root.row().empty());
  rows.Edit(row) = root.row();
  if (head.tree == 0) return;
  head.tree = keeps_tree ? old.tree : root.tree();
  if (head.tree == 0) head.tree = rows.NewTree();
  WriteHead(rows.Edit(row), head);
  for (const v1::TreePage& page : root.pages()) {
    rows.Edit(rows.Find(PageRowKey(place, head.tree, page.number()))) = page.row();
  }
}

void ApplyWrite(Transaction& txn, const v1::ShardWrite& write) {
  Keyspace& rows = txn.rows();
  rows.applied().revision = std::max(rows.applied().revision, Revision(write.revision()));
  // What was imported so far is gone, or in another database.
  if (MayFlushRoots(rows, write) || !write.places().empty()) rows.applied().shard.importing = {};
  const std::set<std::uint64_t> taken = TreesTakenBy(write);
  const auto put = [&](const v1::Root& root) {
    Row& row = FindRoot(txn, root.row_key());
    PutRoot(rows, row, root, taken);
    if (KindOf(row.key) != RowKind::kValue) return;
    txn.SelectPlace(DatabaseOf(row.key));
    txn.ForgetAbsence(UserKeyOf(row.key));
    rows.NoteChange(row);
  };
  // A flush that leaves no key erases all rows, so staged pages must get their roots before it.
  const auto precedes_flush = [&](const v1::Root& root) {
    const auto database = static_cast<std::uint32_t>(DatabaseOf(root.row_key()));
    return !taken.empty() && std::ranges::count(write.flushed(), database) == 0;
  };
  for (const v1::Root& root : write.roots()) {
    if (precedes_flush(root)) put(root);
  }
  if (write.flushed_size() == kDatabaseCount) {
    rows.EraseAll();
  } else {
    for (std::uint32_t database : write.flushed()) {
      rows.EraseDatabase(txn.PlaceOf(static_cast<int>(database)));
    }
  }
  for (RowReadAhead ahead = ReadRootsAhead(txn, write.roots());
       const v1::Root& root : write.roots()) {
    if (!precedes_flush(root)) put(root);
    ahead.Advance();
  }
  if (!write.places().empty()) Rearrange(txn, *DatabasePlaces::Decode(write.places()));
  DataCommand command;
  for (const std::string& bytes : write.commands()) {
    if (!DecodeDataCommand(bytes, command)) continue;
    RunDataCommand(command, rows, {.entry_time = txn.now(), .limits = txn.limits()});
  }
  if (rows.reports_keys()) ReportChanges(rows, write);
  if (write.has_hand_over()) HandOver(txn, write.hand_over());
  if (write.has_holds_expiry()) rows.HoldExpiry(write.holds_expiry());
}

}  // namespace seshat
