#include "seshat/apply/slot_copy.h"

#include <algorithm>
#include <utility>

#include "seshat/apply/shard_messages.h"
#include "seshat/base/try.h"
#include "seshat/keyspace/value.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {
namespace {

// What a row costs beside its bytes. It also bounds the number of rows in a chunk.
constexpr std::size_t kCopiedRowBytes = 96;
// Only a root with very long keys is larger.
constexpr std::size_t kUsualRootBytesMax = std::size_t{64} << 10;

// Leaves page 0 in place of the pages of each tree. Returns the bytes of all keys that are left.
std::size_t ReducePagesToTrees(std::set<std::string>& row_keys) {
  std::size_t bytes = 0;
  for (auto next = row_keys.begin(); next != row_keys.end();) {
    bytes += kCopiedRowBytes + next->size();
    if (KindOf(*next) != RowKind::kPage) {
      ++next;
      continue;
    }
    std::string first_page = SiblingPageKey(*next, 0);
    const std::string end = PrefixEnd(TreePrefix(DatabaseOf(*next), TreeOfRow(*next)));
    next = row_keys.erase(next, row_keys.lower_bound(end));
    row_keys.insert(next, std::move(first_page));
  }
  return bytes;
}

}  // namespace

std::vector<std::string> ChangedRows::Select(const KeyspaceBatch& changes,
                                             const AppliedState& before) {
  const StateBatch& batch = changes.writes;
  const bool flushes =
      changes.detaches_database ||
      std::ranges::any_of(batch.erased_prefixes, [&](const std::string& prefix) {
        return KindOf(prefix) == RowKind::kValue && before.At(DatabaseOf(prefix)).key_count > 0;
      });
  if (flushes || (batch.clear_all_but_prefix && before.KeyCount() > 0)) LoseTrack();
  std::vector<std::string> row_keys;
  for (const StateOp& op : batch.ops) {
    const RowKind kind = KindOf(op.key);
    const bool is_root = kind == RowKind::kValue || kind == RowKind::kMembers;
    if (is_root && !before.places.Contains(DatabaseOf(op.key))) continue;  // garbage
    if (is_root ? slots_.Contains(SlotOfRow(op.key))
                : kind == RowKind::kPage && PageOfRow(op.key) != 0) {
      row_keys.push_back(op.key);
    }
  }
  return row_keys;
}

void ChangedRows::Add(std::vector<std::string> row_keys) {
  const MutexLock lock(mutex_);
  if (!row_keys_) return;
  for (std::string& row_key : row_keys) {
    const std::size_t bytes = kCopiedRowBytes + row_key.size();
    if (row_keys_->insert(std::move(row_key)).second) bytes_ += bytes;
  }
  if (bytes_ <= bytes_max_) return;
  bytes_ = ReducePagesToTrees(*row_keys_);
  if (bytes_ > bytes_max_ / 2) row_keys_.reset();
}

void ChangedRows::LoseTrack() {
  const MutexLock lock(mutex_);
  row_keys_.reset();
}

std::optional<std::set<std::string>> ChangedRows::Take() {
  const MutexLock lock(mutex_);
  if (!row_keys_) return std::nullopt;
  bytes_ = 0;
  return std::exchange(*row_keys_, {});
}

SlotCopy::SlotCopy(const StateStore& store, GroupId group, const SlotSet& slots,
                   std::size_t changed_bytes_max)
    : store_(store),
      group_(group),
      slots_(slots),
      changes_(std::make_shared<ChangedRows>(slots, changed_bytes_max)) {}

Status SlotCopy::BeginPass(const DatabasePlaces& places) {
  const bool is_first = view_ == nullptr;
  // In this order: what the view has beyond these changes is in the next pass again.
  std::optional<std::set<std::string>> changed = changes_->Take();
  SESHAT_TRY_ASSIGN(view_, store_.View(group_));
  SESHAT_TRY_ASSIGN(applied_, ReadAppliedState(*view_));
  if (!changed || applied_.places != places) {
    return MakeError(ErrorCode::kUnavailable, "whole databases, or too many keys, have changed");
  }
  if (is_first) {
    for (RowRange& range : RootRanges(slots_, places)) ranges_.push_back(std::move(range));
    return {};
  }
  changed_ = *std::move(changed);
  // A page may change while its root does not.
  for (auto& [row_key, tree] : trees_) {
    const std::string pages = TreePrefix(DatabaseOf(row_key), tree);
    const auto page = changed_.lower_bound(pages);
    if (page == changed_.end() || !page->starts_with(pages)) continue;
    changed_.insert(row_key);
    if (PageOfRow(*page) == 0) tree = 0;  // the target's copy is replaced
  }
  for (auto next = changed_.begin(); next != changed_.end();) {
    const auto row_key = next++;
    if (KindOf(*row_key) == RowKind::kPage) continue;
    roots_.push_back({.row_key = std::move(changed_.extract(row_key).value())});
  }
  return {};
}

Status SlotCopy::Fill(std::size_t bytes_max, v1::ShardWrite& chunk) {
  chunk.set_revision(applied_.revision.value());
  bytes_max_ = std::max<std::size_t>(bytes_max, 1);
  bytes_ = 0;
  has_begun_tree_ = false;
  while (bytes_ < bytes_max_ && !IsPassDone()) {
    if (roots_.empty()) {
      SESHAT_TRY(FindRoots());
      continue;
    }
    SESHAT_TRY_ASSIGN(const bool is_whole, AddRoot(roots_.front(), chunk));
    if (!is_whole) break;
    roots_.pop_front();
  }
  return {};
}

Status SlotCopy::FindRoots() {
  const RowRange range = std::move(ranges_.front());
  ranges_.pop_front();
  std::size_t bytes = bytes_;
  return view_->Scan(range.first, range.end, [&](std::string_view row_key, std::string_view row) {
    if (bytes >= bytes_max_) {
      ranges_.push_front({std::string(row_key), range.end});
      return false;
    }
    bytes += kCopiedRowBytes + row_key.size() + row.size();
    roots_.push_back({.row_key = std::string(row_key), .row = std::string(row)});
    return true;
  });
}

Result<bool> SlotCopy::AddRoot(Root& root, v1::ShardWrite& chunk) {
  if (!root.row) {
    SESHAT_TRY_ASSIGN(root.row, ReadRow(root.row_key));
  }
  const int place = DatabaseOf(root.row_key);
  v1::Root& out = *chunk.add_roots();
  out.set_row_key(InDatabase(root.row_key, applied_.places.DatabaseAt(place)));
  bytes_ += kCopiedRowBytes + root.row_key.size() + root.row->size();
  const std::uint64_t tree = HasSoundHead(*root.row) ? ReadHead(*root.row).tree : 0;
  if (tree == 0) {
    out.set_row(*std::move(root.row));
    trees_.erase(root.row_key);
    return true;
  }
  out.set_row(*root.row);
  out.set_keeps_pages(std::exchange(trees_[root.row_key], tree) == tree);
  if (!out.keeps_pages()) root.next_page = 1;
  // A new tree gets more room, because the rest of it would have to wait for this chunk.
  std::size_t end = out.keeps_pages() ? bytes_max_ : bytes_ + bytes_max_;
  // Each chunk repeats the root, so a large one gets as many bytes of pages.
  if (root.row->size() > kUsualRootBytesMax) end = std::max(end, bytes_ + root.row->size());
  bool has_room = true;  // for one page at least
  const auto add = [&](std::string_view row_key, std::string_view page) {
    AddPage(out, row_key, page);
    bytes_ += kCopiedRowBytes + page.size();
    has_room = bytes_ < end;
  };
  const std::string pages = TreePrefix(place, tree);
  if (root.next_page != 0) {
    SESHAT_TRY(view_->Scan(PageRowKey(place, tree, root.next_page), PrefixEnd(pages),
                           [&](std::string_view row_key, std::string_view page) {
                             add(row_key, page);
                             root.next_page = PageOfRow(row_key) + 1;
                             return has_room;
                           }));
    has_begun_tree_ = !has_room && !out.keeps_pages();
    return has_room;
  }
  for (auto row_key = changed_.lower_bound(pages);
       has_room && row_key != changed_.end() && row_key->starts_with(pages);
       row_key = changed_.erase(row_key)) {
    SESHAT_TRY_ASSIGN(const std::string page, ReadRow(*row_key));
    add(*row_key, page);
  }
  return has_room;
}

Result<std::string> SlotCopy::ReadRow(const std::string& row_key) const {
  SESHAT_TRY_ASSIGN(Lookup row, view_->Get(row_key, ReadTier::kAnywhere));
  // The target would take it for a deletion.
  if (row.outcome == Lookup::Outcome::kFound && row.value.empty()) {
    return MakeError(ErrorCode::kCorruption, "the row " + PrintableKey(row_key) + " is empty");
  }
  return std::move(row.value);
}

std::string PurgeCursorAt(std::string_view row_key) {
  return std::string(row_key.substr(0, row_key.size() - UserKeyOf(row_key).size()));
}

Result<std::string> FindPurgeCursor(const StateStore& store, GroupId group, const SlotSet& slots) {
  SESHAT_TRY_ASSIGN(const std::unique_ptr<StateView> view, store.View(group));
  SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(*view));
  std::optional<std::string> cursor;
  const SlotSet& foreign = applied.shard.foreign;
  const SlotSet purged = slots.empty() ? foreign : foreign.Intersection(slots);
  for (const RowRange& range : RootRanges(purged, applied.places)) {
    SESHAT_TRY(view->Scan(range.first, range.end, [&](std::string_view row_key, std::string_view) {
      cursor = PurgeCursorAt(row_key);
      return false;
    }));
    if (cursor) return *std::move(cursor);
  }
  return std::string(kGroupRowPrefix);
}

}  // namespace seshat
