#include "seshat/keyspace/garbage.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"

namespace seshat {
namespace {

std::size_t GarbageWeightOf(std::string_view row_key, std::string_view row) {
  return kGarbageRowWeight + row_key.size() + row.size();
}

// Threads: owned by its user.
class GarbageCollector {
 public:
  GarbageCollector(Keyspace& rows, std::size_t weight_max)
      : rows_(rows), garbage_(rows.applied().garbage), room_(weight_max) {}

  // Small databases go first, so that their places are soon free again.
  void Run() {
    while (room_ > 0 && !garbage_.databases.empty()) {
      CollectDatabase(
          std::ranges::min_element(garbage_.databases, {}, &DetachedDatabase::key_count)->place);
    }
    while (room_ > 0 && garbage_.trees > 0) CollectNewestTree();
  }

  // Second roots go first, so that `key_count` bounds the work that is left.
  void CollectDatabase(int place) {
    const auto database = std::ranges::find(garbage_.databases, place, &DetachedDatabase::place);
    for (const RowKind kind : {RowKind::kMembers, RowKind::kValue}) {
      if (KindOf(database->next_row) != kind) continue;
      const Removal removal = Remove(database->next_row, RowPrefix(kind, place));
      if (kind == RowKind::kValue) {
        database->key_count -= removal.rows;
        rows_.CountCollected(removal.rows);
      }
      if (removal.next_row) {
        // The user's key may be long, and this is written with every batch.
        const std::string& next = *removal.next_row;
        database->next_row = next.substr(0, next.size() - UserKeyOf(next).size());
        return;
      }
      database->next_row = RowPrefix(RowKind::kValue, place);
    }
    garbage_.databases.erase(database);
  }

 private:
  struct Removal {
    std::size_t rows = 0;
    std::optional<std::string> next_row = {};  // the first that is left
  };

  // Page 0 is not scanned. It goes when the batch finds that the other pages sum to nothing.
  void CollectNewestTree() {
    Row& top = rows_.Find(PageRowKey(0, kGarbageStackTree, garbage_.trees));
    const Result<RowKeyParts> next = ParseRowKey(top.bytes);
    if (!next || next->kind != RowKind::kPage) ThrowMalformedRow(top.key);
    const Removal removal = Remove(std::string(top.bytes), TreePrefix(next->database, next->tree));
    rows_.Edit(top) = removal.next_row.value_or("");
    room_ -= std::min(room_, kGarbageTreeWeight);
    if (removal.next_row) return;
    --garbage_.trees;
    rows_.CountCollected(1);
  }

  // Removes the rows with `prefix`, from `first` on. The trees of roots are detached in turn.
  Removal Remove(const std::string& first, const std::string& prefix) {
    Removal removal;
    std::vector<std::pair<std::string, std::string>> found;
    rows_.Scan(first, PrefixEnd(prefix), [&](std::string_view row_key, std::string_view row) {
      if (room_ == 0) {
        removal.next_row = row_key;
        return false;
      }
      room_ -= std::min(room_, GarbageWeightOf(row_key, row));
      found.emplace_back(row_key, row);
      return true;
    });
    for (auto& [row_key, row] : found) {
      const std::uint64_t tree = KindOf(row_key) == RowKind::kPage ? 0 : ReadHead(row).tree;
      if (tree != 0) DetachTree(rows_, DatabaseOf(row_key), tree);
      rows_.Edit(rows_.FindScanned(row_key, std::move(row))).clear();
    }
    removal.rows = found.size();
    return removal;
  }

  Keyspace& rows_;
  Garbage& garbage_;
  std::size_t room_;
};

// Places take turns, because a scan of one that was just emptied steps over its tombstones.
int VacateNextPlace(Keyspace& rows, int place) {
  const std::vector<DetachedDatabase>& detached = rows.applied().garbage.databases;
  std::pair<std::uint64_t, int> smallest(UINT64_MAX, place);
  for (int distance = kDatabaseCount; distance <= kPlaceCount; distance += kDatabaseCount) {
    const int next = (place + distance) % kPlaceCount;
    const auto used = std::ranges::find(detached, next, &DetachedDatabase::place);
    if (used == detached.end()) return next;
    smallest = std::min(smallest, std::pair(used->key_count, next));
  }
  // In steps, so that the command's budget counts the rows before more are read.
  for (const std::size_t count = detached.size(); detached.size() == count;) {
    GarbageCollector(rows, kGarbageStepWeight).CollectDatabase(smallest.second);
  }
  return smallest.second;
}

}  // namespace

void DetachTree(Keyspace& rows, int place, std::uint64_t tree) {
  rows.ForgetTree(place, tree);
  const std::uint64_t top = ++rows.applied().garbage.trees;
  rows.Edit(rows.FindScanned(PageRowKey(0, kGarbageStackTree, top), {})) =
      PageRowKey(place, tree, 1);
}

int DetachDatabase(Keyspace& rows, int place) {
  AppliedState& applied = rows.applied();
  DatabaseState& counts = applied.At(place);
  applied.garbage.databases.push_back({.place = place,
                                       .key_count = counts.key_count,
                                       .next_row = RowPrefix(RowKind::kMembers, place)});
  counts = {.digest = counts.digest};
  const int next = VacateNextPlace(rows, place);
  applied.places.Replace(place, next);
  return next;
}

void CollectGarbage(Keyspace& rows, std::size_t weight_max) {
  GarbageCollector(rows, weight_max).Run();
}

std::uint64_t WeightAsGarbage(const StateBatch& batch, std::uint64_t new_trees) {
  std::uint64_t weight = new_trees * kGarbageTreeWeight;
  for (const StateOp& op : batch.ops) {
    if (!op.value || KindOf(op.key) > RowKind::kPage) continue;
    // Collection itself writes these.
    if (KindOf(op.key) == RowKind::kPage &&
        (TreeOfRow(op.key) == kGarbageStackTree || PageOfRow(op.key) == 0)) {
      continue;
    }
    weight += GarbageWeightOf(op.key, *op.value);
  }
  return weight;
}

}  // namespace seshat
