#include "slot_import.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "seshat/apply/shard_messages.h"
#include "seshat/apply/slot_copy.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"

namespace seshat {
namespace {

// Clients wait for a step that removes foreign keys, so its work is bounded: by the number of rows
// below kFeatureLevelBounded, and by their weight from there on.
constexpr std::size_t kPurgedRowsMax = 500;
constexpr std::size_t kPurgedWeightMax = std::size_t{256} << 10;
// What the deletion of a row or a page weighs, beside the bytes that are read.
constexpr std::size_t kDeletionWeight = 256;

std::size_t WeightOfPurge(std::string_view row_key, std::string_view row) {
  const ValueHead head = ReadHead(row);
  const std::uint64_t pages = head.tree == 0 ? 0 : std::min(head.last_page, kPurgedWeightMax);
  return row_key.size() + row.size() + (1 + pages) * kDeletionWeight;
}

// The first pass of a copy fills empty ranges, so one seek saves it a lookup for each row.
bool AreAllAbsent(Keyspace& rows, const std::vector<std::string>& row_keys) {
  if (row_keys.empty()) return true;
  const auto [first, last] = std::ranges::minmax_element(row_keys);
  bool is_empty = true;
  rows.Scan(*first, *last + '\0', [&](std::string_view, std::string_view) {
    is_empty = false;
    return false;
  });
  return is_empty;
}

}  // namespace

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
  RowReadAhead ahead = ReadRootsAhead(txn, write.roots());
  std::vector<std::string> row_keys;
  for (const v1::Root& root : write.roots()) {
    RequireSound(IsSoundRoot(root) &&
                 rows.applied().shard.foreign.Contains(SlotOfRow(root.row_key())));
    row_keys.push_back(InDatabase(root.row_key(), txn.PlaceOf(DatabaseOf(root.row_key()))));
  }
  rows.applied().revision = std::max(rows.applied().revision, Revision(write.revision()));
  const bool are_new = AreAllAbsent(rows, row_keys);
  for (auto row_key = row_keys.begin(); const v1::Root& root : write.roots()) {
    PutRoot(rows, are_new ? rows.FindScanned(*row_key, {}) : rows.Find(*row_key), root);
    ++row_key;
    ahead.Advance();
  }
  std::vector<Reply> facts = {Reply::Integer(txn.now().value)};
  for (int database = 0; database < kDatabaseCount; ++database) {
    facts.push_back(Reply::Integer(
        static_cast<std::int64_t>(DatabaseAt(rows, txn.PlaceOf(database)).foreign_count)));
  }
  return Reply::Array(std::move(facts));
}

Reply Purge(Keyspace& rows, const TransactionId& id, const std::string& from,
            const SlotSet& slots) {
  if (rows.applied().shard.importing != id) return Accepted(false);
  const bool is_limited = !slots.empty() && rows.AtLevel(kFeatureLevelResilient);
  const SlotSet& foreign = rows.applied().shard.foreign;
  const SlotSet purged = is_limited ? foreign.Intersection(slots) : foreign;
  const bool is_weighed = rows.AtLevel(kFeatureLevelBounded);
  std::size_t room = is_weighed ? kPurgedWeightMax : kPurgedRowsMax;
  std::vector<std::pair<std::string, std::string>> found;
  for (const RowRange& range : RootRanges(purged, rows.applied().places)) {
    if (range.end <= from || room == 0) continue;
    rows.Scan(std::max(range.first, from), range.end,
              [&](std::string_view row_key, std::string_view row) {
                found.emplace_back(row_key, row);
                room -= std::min(room, is_weighed ? WeightOfPurge(row_key, row) : 1);
                return room > 0;
              });
  }
  for (auto& [row_key, row] : found) PutRoot(rows, rows.FindScanned(row_key, std::move(row)), {});
  if (room == 0) return Reply::Bulk(PurgeCursorAt(found.back().first));
  if (is_limited && rows.applied().HasForeignKeys()) return Reply::Integer(kForeignKeysRemain);
  return Accepted(true);
}

}  // namespace seshat
