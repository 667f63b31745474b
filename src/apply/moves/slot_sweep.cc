#include "moves/slot_sweep.h"

#include <algorithm>
#include <utility>

#include "seshat/base/try.h"

namespace seshat {
namespace {

SweepPosition After(const std::string& row_key) {
  return {.root = row_key + '\0'};
}

void Spend(std::size_t& bytes_left, std::size_t row_bytes) {
  bytes_left -= std::min(bytes_left, kCopiedRowBytes + row_bytes);
}

}  // namespace

Result<std::optional<std::string>> SlotSweep::SetView(const StateView& view,
                                                      const DatabasePlaces& places) {
  view_ = &view;
  places_ = places;
  std::optional<std::string> skipped;
  if (next_.page != 0) {
    SESHAT_TRY_ASSIGN(Lookup root, view.Get(Stored(next_.root), ReadTier::kAnywhere));
    if (TreeOfRoot(root.value) == TreeOfRoot(tree_root_)) {
      tree_root_ = std::move(root.value).Take();
    } else {
      skipped = Stored(next_.root);
      FinishRoot();
    }
  }
  roots_.clear();
  ranges_.clear();
  const std::string first = next_.page == 0 ? next_.root : After(next_.root).root;
  for (RowRange& range : RootRanges(slots_, DatabasePlaces())) {
    if (first < range.end) ranges_.push_back({std::max(range.first, first), std::move(range.end)});
  }
  return skipped;
}

Status SlotSweep::Fill(ChunkBuilder& chunk) {
  read_bytes_left_ = kComparedChunksMax * chunk.bytes_max();
  while (chunk.HasRoom() && read_bytes_left_ > 0 && !is_done() && !NeedsListing()) {
    if (next_.page != 0) {
      SESHAT_TRY(ComparePages(chunk, /*is_added=*/false));
    } else if (roots_.empty() && !ranges_.empty()) {
      SESHAT_TRY(ReadRoots(chunk.bytes_max()));
    } else {
      SESHAT_TRY(CompareRoot(chunk));
    }
  }
  return {};
}

Status SlotSweep::ReadRoots(std::size_t bytes_max) {
  const RowRange range = std::move(ranges_.front());
  ranges_.pop_front();
  const int database = DatabaseOf(range.first);
  return view_->Scan(Stored(range.first), Stored(range.end),
                     [&](std::string_view row_key, std::string_view row) {
                       if (bytes_max == 0) {
                         ranges_.push_front({InDatabase(row_key, database), range.end});
                         return false;
                       }
                       Spend(bytes_max, row_key.size() + row.size());
                       roots_.push_back({InDatabase(row_key, database), std::string(row)});
                       return true;
                     });
}

Status SlotSweep::CompareRoot(ChunkBuilder& chunk) {
  next_ = listing_.roots.empty() ? listing_.end : SweepPosition{listing_.roots.front().row_key};
  if (!roots_.empty() && roots_.front().row_key < next_.root) next_ = {roots_.front().row_key};
  if (next_ == listing_.end) return {};
  std::string row;
  if (!roots_.empty() && roots_.front().row_key == next_.root) {
    row = std::move(roots_.front().row);
    roots_.pop_front();
    if (row.empty()) return EmptyRowError(Stored(next_.root));
  }
  Spend(read_bytes_left_, next_.root.size() + row.size());
  ListedRoot* const listed = FindListed();
  const bool differs =
      listed == nullptr || row.empty() || listed->fingerprint != FingerprintOfRoot(row);
  if (TreeOfRoot(row) == 0) {
    if (differs) chunk.AddRoot(next_.root, std::move(row), /*keeps_pages=*/false);
    FinishRoot();
    return {};
  }
  // A tree is erased by the page numbers that its root names, so the target may have no others.
  const bool keeps_pages = listed != nullptr && listed->last_page <= ReadHead(row).last_page;
  if (listed != nullptr && !keeps_pages) {
    listed->pages.clear();
    listing_.end = std::max(listing_.end, After(next_.root));
  }
  if (differs) chunk.AddRoot(next_.root, row, keeps_pages);
  trees_[Stored(next_.root)] = TreeOfRoot(row);
  tree_root_ = std::move(row);
  next_.page = 1;
  return ComparePages(chunk, differs);
}

Status SlotSweep::ComparePages(ChunkBuilder& chunk, bool is_added) {
  ListedRoot none;
  auto& listed = (FindListed() != nullptr ? *FindListed() : none).pages;
  const auto add = [&](std::uint64_t number, std::string_view page) {
    if (!std::exchange(is_added, true)) chunk.AddRoot(next_.root, tree_root_, /*keeps_pages=*/true);
    chunk.AddPage(number, page);
  };
  const auto delete_listed_before = [&](std::uint64_t number) {
    for (; !listed.empty() && listed.front().first < number; listed.pop_front()) {
      add(listed.front().first, {});
    }
  };
  bool continues = true;
  const auto compare = [&](std::string_view row_key, std::string_view page) {
    const std::uint64_t number = PageOfRow(row_key);
    delete_listed_before(number);
    const bool is_listed = !listed.empty() && listed.front().first == number;
    if (!is_listed || listed.front().second != FingerprintOfPage(page)) add(number, page);
    if (is_listed) listed.pop_front();
    next_.page = number + 1;
    Spend(read_bytes_left_, page.size());
    continues = is_added ? chunk.HasRoomForPage() : read_bytes_left_ > 0;
    return continues;
  };
  const int place = places_.PlaceOf(DatabaseOf(next_.root));
  const std::uint64_t tree = TreeOfRoot(tree_root_);
  const std::uint64_t end = listing_.end.root == next_.root ? listing_.end.page : UINT64_MAX;
  SESHAT_TRY(
      view_->Scan(PageRowKey(place, tree, next_.page), PageRowKey(place, tree, end), compare));
  if (!continues) return {};
  delete_listed_before(end);
  next_.page = end;
  if (end == UINT64_MAX) FinishRoot();
  return {};
}

ListedRoot* SlotSweep::FindListed() {
  const bool is_listed = !listing_.roots.empty() && listing_.roots.front().row_key == next_.root;
  return is_listed ? &listing_.roots.front() : nullptr;
}

void SlotSweep::FinishRoot() {
  if (FindListed() != nullptr) listing_.roots.pop_front();
  next_ = After(next_.root);
}

}  // namespace seshat
