#include "seshat/cross_shard/gathered_writes.h"

#include <algorithm>
#include <set>
#include <utility>

#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"

namespace seshat {
namespace {

// A decision has so many chunks of pages. Further trees are staged.
constexpr std::size_t kDecidedChunksMax = 4;

bool IsFlushed(const StateBatch& batch, int database) {
  return batch.clear_all_but_prefix ||
         std::ranges::count(batch.erased_prefixes, RowPrefix(RowKind::kValue, database)) > 0;
}

void AppendPage(google::protobuf::RepeatedPtrField<v1::TreePage>& pages, std::uint64_t number,
                std::string_view bytes) {
  v1::TreePage& page = *pages.Add();
  page.set_number(number);
  page.set_row(std::string(bytes));
}

}  // namespace

void GatheredWrites::Take(Keyspace& changed, const std::vector<std::string>& commands) {
  // Also keys that came and went: somebody may watch them.
  std::vector<std::pair<std::string, std::string>> roots;
  std::map<std::uint64_t, v1::Root> pages;  // by tree
  for (const Row* row : changed.changed()) {
    if (KindOf(row->key) <= RowKind::kMembers) roots.emplace_back(row->key, row->bytes);
    if (KindOf(row->key) != RowKind::kPage || PageOfRow(row->key) == 0) continue;
    AddPage(pages[TreeOfRow(row->key)], row->key, row->bytes);
  }
  // A page may change while its root does not.
  for (const auto& [tree, changes] : pages) {
    if (tree > GatheredRows::kLastTree) break;
    const GatheredRows::Tree& source = gathered_.TreeOf(tree);
    if (changed.FindChanged(source.root_key) != nullptr) continue;
    roots.emplace_back(source.root_key, gathered_.RootOf(source));
  }
  AddEvents(changed.events().changes);
  const bool sets_hold = changed.has_changed_databases();
  const StateBatch erasures =
      changed.has_changed_databases() ? changed.TakeBatch({}, {}).writes : StateBatch();
  for (auto& [row_key, row] : roots) {
    v1::ShardWrite& write = WriteOf(SlotOfRow(row_key));
    write.set_revision(changed.applied().revision.value());
    const std::uint64_t tree = row.empty() ? 0 : ReadHead(row).tree;
    has_ttls_ = has_ttls_ || (!row.empty() && ReadHead(row).NextChange() != UnixMillis());
    // The flush would remove staged pages.
    const bool may_stage = !IsFlushed(erasures, DatabaseOf(row_key));
    v1::Root& root = *write.add_roots();
    root.set_row_key(std::move(row_key));
    root.set_row(std::move(row));
    if (tree != 0) AddTree(root, tree, std::move(pages[tree]), may_stage);
  }
  // Shard 1 may have no slots, but it is the one that tells tracking clients of a flush.
  std::set<GroupId> shards = {kFirstDataGroup};
  gathered_.ForEachRead([&](GroupId shard, const ReadSet& /*reads*/) { shards.insert(shard); });
  for (const GroupId shard : shards) {
    for (int database = 0; database < kDatabaseCount; ++database) {
      if (IsFlushed(erasures, database))
        writes_[shard].add_flushed(static_cast<std::uint32_t>(database));
    }
    const DatabasePlaces& places = changed.applied().places;
    if (places.AreSwapped()) writes_[shard].set_places(places.Encode());
    if (sets_hold) writes_[shard].set_holds_expiry(changed.applied().holds_expiry);
    if (sets_hold && changed.AtLevel(kFeatureLevelKeptReplies)) {
      writes_[shard].set_revision(changed.applied().revision.value());
    }
  }
  for (const std::string& command : commands) writes_[kFirstDataGroup].add_commands(command);
}

void GatheredWrites::AddTree(v1::Root& root, std::uint64_t tree, v1::Root changes, bool may_stage) {
  const std::uint64_t source = tree > GatheredRows::kLastTree ? 0 : tree;
  std::size_t bytes = page_bytes_ + changes.ByteSizeLong();
  bool is_there = false;  // the shard has the unchanged pages
  if (source != 0) {
    const GatheredRows::Tree& stored = gathered_.TreeOf(source);
    const bool is_own = stored.root_key == root.row_key();
    const bool is_near = gathered_.ShardOf(SlotOfRow(stored.root_key)) ==
                         gathered_.ShardOf(SlotOfRow(root.row_key()));
    // Staging copies the whole tree, which is worth it only if the changes cannot be decided.
    is_there = (is_own || is_near) && (!may_stage || bytes < kTransactionBytesMax / 2);
    if (is_there) {
      root.set_keeps_pages(is_own);
      root.set_tree(is_own ? 0 : stored.number);
    }
  }
  // Beyond kTransactionBytesMax the decision is refused anyway.
  const std::size_t bytes_max = may_stage ? kDecidedChunksMax * chunk_bytes_ : kTransactionBytesMax;
  if (!is_there && source != 0) CopyPages(source, root, bytes, bytes_max);
  if (!is_there && may_stage && bytes > bytes_max) {
    root.mutable_pages()->DeleteSubrange(0, root.pages_size());  // Clear would keep the memory
    return transfers_.push_back({&root, source, std::move(changes)});
  }
  page_bytes_ = bytes;
  for (v1::TreePage& page : *changes.mutable_pages()) *root.add_pages() = std::move(page);
}

void GatheredWrites::CopyPages(std::uint64_t source, v1::Root& root, std::size_t& bytes,
                               std::size_t bytes_max) {
  if (bytes > bytes_max) return;
  gathered_.ScanPages(source, 1, [&](std::uint64_t number, std::string_view page) {
    AppendPage(*root.mutable_pages(), number, page);
    bytes += page.size();
    return bytes <= bytes_max;
  });
}

void GatheredWrites::AddEvents(const std::vector<KeyChange>& changes) {
  for (const KeyChange& change : changes) {
    if (change.is_flush) continue;
    v1::ChangedKey& changed = *WriteOf(SlotOf(change.key)).add_changes();
    changed.set_database(static_cast<std::uint32_t>(change.database));
    changed.set_key(change.key);
    for (const KeyEvent& event : change.events) changed.add_events(event.kind + event.name);
    changed.set_session(change.session);
    changed.set_number(change.number);
  }
}

std::size_t GatheredWrites::size_bytes() const {
  std::size_t bytes = 0;
  for (const auto& [shard, write] : writes_) bytes += write.ByteSizeLong();
  return bytes;
}

Result<CallStatus> GatheredWrites::Stage(const SendPages& send) {
  try {
    for (Transfer& transfer : transfers_) {
      if (CallStatus staged = Stage(transfer, send); !staged)
        return Result<CallStatus>(std::in_place, std::move(staged));
    }
    return {};
  } catch (const Interrupted& interrupted) {
    return Result<CallStatus>(std::in_place, CallTurnedAway(interrupted.why));
  } catch (StoreFailure& failure) {
    return std::unexpected(std::move(failure.error));
  }
}

CallStatus GatheredWrites::Stage(Transfer& transfer, const SendPages& send) {
  v1::Root& root = *transfer.root;
  v1::StagedPages chunk;
  std::size_t bytes = 0;
  CallResult<std::uint64_t> tree;
  const auto flush = [&] {
    chunk.set_database(static_cast<std::uint32_t>(DatabaseOf(root.row_key())));
    chunk.set_tree(root.tree());
    bytes = 0;
    tree = send(gathered_.ShardOf(SlotOfRow(root.row_key())), std::exchange(chunk, {}));
    root.set_tree(tree.value_or(0));
    return tree.has_value();
  };
  const auto add = [&](std::uint64_t number, std::string_view page) {
    AppendPage(*chunk.mutable_pages(), number, page);
    bytes += page.size();
    return bytes < chunk_bytes_ || flush();
  };
  if (transfer.source != 0) gathered_.ScanPages(transfer.source, 1, add);
  for (const v1::TreePage& page : transfer.changes.pages()) {
    if (!tree || !add(page.number(), page.row())) break;
  }
  if (tree) flush();
  if (!tree) return std::unexpected(std::move(tree).error());
  return {};
}

}  // namespace seshat
