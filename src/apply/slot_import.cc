#include "slot_import.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "seshat/apply/gathered_rows.h"
#include "seshat/keyspace/key_layout.h"

namespace seshat {
namespace {

// Of one step that removes foreign keys: other commands wait for it.
constexpr std::size_t kPurgedRowsMax = 500;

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

}  // namespace seshat
