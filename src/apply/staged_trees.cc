// The pages of large values, which a transaction across shards sends ahead of its decision. No root
// leads to them until the decision is applied. Source: docs/design.md#writes-across-shards.
#include <algorithm>
#include <utility>

#include "seshat/keyspace/key_layout.h"
#include "shard_writes.h"

namespace seshat {
namespace {

v1::StagedTrees ReadStaged(const Row& row) {
  v1::StagedTrees staged;
  if (!staged.ParseFromString(std::string(row.bytes))) ThrowMalformedRow(row.key);
  return staged;
}

}  // namespace

Reply StagePages(Transaction& txn, const TransactionId& id, const v1::StagedPages& staged) {
  RequireSound(staged.database() < kDatabaseCount);
  for (const v1::TreePage& page : staged.pages()) RequireSound(page.number() > 0);
  Keyspace& rows = txn.rows();
  if (!rows.applied().shard.Holds(id)) return Accepted(false);
  Row& row = rows.Find(kStagedRowKey);
  v1::StagedTrees all = ReadStaged(row);
  v1::StagedTrees::Tree* tree = nullptr;
  for (v1::StagedTrees::Tree& each : *all.mutable_trees()) {
    if (each.tree() == staged.tree() && FromProto(each.id()) == id) tree = &each;
  }
  if (tree == nullptr) {
    RequireSound(staged.tree() == 0);
    tree = all.add_trees();
    *tree->mutable_id() = ToProto(id);
    tree->set_place(static_cast<std::uint32_t>(txn.PlaceOf(static_cast<int>(staged.database()))));
    tree->set_tree(rows.NewTree());
  }
  for (const v1::TreePage& page : staged.pages()) {
    const int place = static_cast<int>(tree->place());
    rows.Edit(rows.Find(PageRowKey(place, tree->tree(), page.number()))) = page.row();
    tree->set_last_page(std::max(tree->last_page(), page.number()));
  }
  rows.Edit(row) = all.SerializeAsString();
  return Reply::Integer(static_cast<std::int64_t>(tree->tree()));
}

void EndStaging(Keyspace& rows, const TransactionId& id, const v1::ShardWrite& applied) {
  Row& row = rows.Find(kStagedRowKey);
  if (!row.exists()) return;
  const std::set<std::uint64_t> taken = TreesTakenBy(applied);
  v1::StagedTrees all = ReadStaged(row);
  v1::StagedTrees others;
  for (v1::StagedTrees::Tree& tree : *all.mutable_trees()) {
    if (FromProto(tree.id()) != id) {
      *others.add_trees() = std::move(tree);
    } else if (!taken.contains(tree.tree())) {
      rows.EraseTree(static_cast<int>(tree.place()), tree.tree(), tree.last_page());
    }
  }
  rows.Edit(row) = others.SerializeAsString();
}

}  // namespace seshat
