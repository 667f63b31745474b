#include "seshat/apply/slot_copy.h"

#include <algorithm>
#include <utility>

#include "moves/chunk_builder.h"
#include "moves/slot_sweep.h"
#include "seshat/base/try.h"
#include "seshat/ports/read_ahead.h"

namespace seshat {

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
  if (bytes_ > bytes_max_) row_keys_.reset();
}

void ChangedRows::LoseTrack() {
  const MutexLock lock(mutex_);
  has_lost_track_ = true;
}

bool ChangedRows::has_lost_track() const {
  const MutexLock lock(mutex_);
  return has_lost_track_;
}

std::size_t ChangedRows::bytes() const {
  const MutexLock lock(mutex_);
  return bytes_;
}

std::optional<std::set<std::string>> ChangedRows::Take() {
  const MutexLock lock(mutex_);
  bytes_ = 0;
  return std::exchange(row_keys_, std::set<std::string>());
}

SlotCopy::SlotCopy(const StateStore& store, GroupId group, SlotSet slots,
                   std::size_t changed_bytes_max)
    : store_(store),
      group_(group),
      slots_(std::move(slots)),
      changes_(std::make_shared<ChangedRows>(slots_, changed_bytes_max)),
      sweep_(std::make_unique<SlotSweep>(slots_, trees_)) {}

SlotCopy::~SlotCopy() = default;

void SlotCopy::AssumeEmptyTarget() {
  sweep_->SetListing({.end = SweepPosition::End()});
}

void SlotCopy::SkipSweep(CopiedTrees trees) {
  sweep_->SkipAll();
  trees_ = std::move(trees);
}

bool SlotCopy::IsSwept() const {
  return sweep_->is_done();
}

bool SlotCopy::IsFallingBehind() const {
  if (roots_.empty()) return false;
  // About a thousand keys, which take little time even under the lock.
  const std::size_t slack = std::min(std::size_t{128} << 10, changes_->bytes_max() / 8);
  const std::size_t copied = list_bytes_ / root_count_ * (root_count_ - roots_.size());
  return changes_->bytes() > slack + copied / 2;
}

const SweepPosition* SlotCopy::WantedListing() const {
  return IsSweeping() && sweep_->NeedsListing() ? &sweep_->position() : nullptr;
}

Status SlotCopy::AddListing(std::string_view reply) {
  SESHAT_TRY_ASSIGN(ForeignListing listing, DecodeForeignListing(reply));
  sweep_->SetListing(std::move(listing));
  return {};
}

Status SlotCopy::BeginPass(const DatabasePlaces& places) {
  list_bytes_ = changes_->bytes();
  // In this order: what the view has beyond these changes is in the next pass again.
  std::optional<std::set<std::string>> changed = changes_->Take();
  SESHAT_TRY_ASSIGN(view_, store_.View(group_));
  SESHAT_TRY_ASSIGN(applied_, ReadAppliedState(*view_));
  if (changes_->has_lost_track() || applied_.places != places) {
    return MakeError(ErrorCode::kUnavailable, "whole databases have changed");
  }
  if (!changed && sweep_->position() != SweepPosition()) {
    ++overflows_;
    trees_.clear();
    sweep_ = std::make_unique<SlotSweep>(slots_, trees_);
  }
  changed_ = std::move(changed).value_or(std::set<std::string>());
  is_sweep_paused_ = false;
  SESHAT_TRY_ASSIGN(const std::optional<std::string> skipped,
                    sweep_->SetView(*view_, applied_.places));
  if (skipped) changed_.insert(*skipped);
  QueueChangedRoots();
  root_count_ = roots_.size();
  return {};
}

void SlotCopy::QueueChangedRoots() {
  // A page may change while its root does not.
  for (const auto& [row_key, tree] : trees_) {
    const std::string pages = TreePrefix(DatabaseOf(row_key), tree);
    const auto page = changed_.lower_bound(pages);
    if (page != changed_.end() && page->starts_with(pages)) changed_.insert(row_key);
  }
  while (!changed_.empty() && KindOf(*changed_.begin()) != RowKind::kPage) {
    std::string row_key = std::move(changed_.extract(changed_.begin()).value());
    if (sweep_->HasReached(AsSent(row_key))) roots_.push_back({.row_key = std::move(row_key)});
  }
}

Status SlotCopy::Fill(std::size_t bytes_max, v1::ShardWrite& chunk) {
  chunk.set_revision(applied_.revision.value());
  ChunkBuilder builder(chunk, bytes_max);
  if (IsSweeping()) {
    SESHAT_TRY(sweep_->Fill(builder));
    is_sweep_paused_ = changes_->IsHalfFull();
  }
  // Clients' rows are read in parallel, so one lookup at a time would never overtake them.
  const std::size_t count = roots_.size();
  RowReadAhead ahead(count, [&](const DiskWait& /*wait*/, std::size_t i) {
    return roots_[i - (count - roots_.size())].row_key;
  });
  while (builder.HasRoom() && !roots_.empty()) {
    SESHAT_TRY_ASSIGN(const bool is_whole, AddRoot(roots_.front(), builder));
    if (!is_whole) continue;
    roots_.pop_front();
    ahead.Advance();
  }
  has_begun_tree_ = builder.IsFullOfNewTree();
  return {};
}

Result<bool> SlotCopy::AddRoot(Root& root, ChunkBuilder& chunk) {
  if (!root.row) {
    SESHAT_TRY_ASSIGN(root.row, ReadRow(root.row_key));
  }
  const std::uint64_t tree = TreeOfRoot(*root.row);
  if (tree == 0) {
    chunk.AddRoot(AsSent(root.row_key), *std::move(root.row), /*keeps_pages=*/false);
    trees_.erase(root.row_key);
    return true;
  }
  const bool keeps_pages = std::exchange(trees_[root.row_key], tree) == tree;
  chunk.AddRoot(AsSent(root.row_key), *root.row, keeps_pages);
  if (!keeps_pages) root.next_page = 1;
  const int place = DatabaseOf(root.row_key);
  const std::string pages = TreePrefix(place, tree);
  if (root.next_page != 0) {
    SESHAT_TRY(view_->Scan(PageRowKey(place, tree, root.next_page), PrefixEnd(pages),
                           [&](std::string_view row_key, std::string_view page) {
                             chunk.AddPage(PageOfRow(row_key), page);
                             root.next_page = PageOfRow(row_key) + 1;
                             return chunk.HasRoomForPage();
                           }));
    return chunk.HasRoomForPage();
  }
  for (auto row_key = changed_.lower_bound(pages);
       chunk.HasRoomForPage() && row_key != changed_.end() && row_key->starts_with(pages);
       row_key = changed_.erase(row_key)) {
    SESHAT_TRY_ASSIGN(const std::string page, ReadRow(*row_key));
    chunk.AddPage(PageOfRow(*row_key), page);
  }
  return chunk.HasRoomForPage();
}

Result<std::string> SlotCopy::ReadRow(const std::string& row_key) const {
  SESHAT_TRY_ASSIGN(Lookup row, view_->Get(row_key, ReadTier::kAnywhere));
  if (row.outcome == Lookup::Outcome::kFound && row.value.empty()) return EmptyRowError(row_key);
  return std::move(row.value).Take();
}

std::string SlotCopy::AsSent(std::string_view row_key) const {
  return InDatabase(row_key, applied_.places.DatabaseAt(DatabaseOf(row_key)));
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
