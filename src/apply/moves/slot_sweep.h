// SlotSweep: goes once through the rows of the moving slots and through the target's listing of
// its foreign rows, and copies or deletes those that differ. With an empty target, that is a plain
// copy.
//
// It can stop at any root or page and continue in a newer view. Rows that change after it has
// passed them are left to SlotCopy. Source: docs/design.md#moving-slots.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>

#include "moves/chunk_builder.h"
#include "moves/foreign_listing.h"
#include "seshat/apply/slot_copy.h"

namespace seshat {

// Row keys here have the number of their database, because places differ between shards.
// Threads: owned by its user; may block.
class SlotSweep {
 public:
  // It adds the trees that it reaches to `trees`. Lifetime: must not outlive its arguments.
  SlotSweep(const SlotSet& slots, CopiedTrees& trees) : slots_(slots), trees_(trees) {}

  const SweepPosition& position() const { return next_; }
  bool is_done() const { return next_ == SweepPosition::End(); }
  // True also while it is within the root's tree.
  bool HasReached(std::string_view row_key) const {
    return row_key < next_.root || (row_key == next_.root && next_.page != 0);
  }

  // Continues in this view, which must stay valid until the next call. If the tree that it was in
  // has been replaced, it skips that root and returns its stored key: the caller must copy it.
  // Errors: the store's.
  Result<std::optional<std::string>> SetView(const StateView& view, const DatabasePlaces& places);
  void SkipAll() { next_ = SweepPosition::End(); }

  bool NeedsListing() const { return !is_done() && next_ >= listing_.end; }
  // Pre: the listing begins at position().
  void SetListing(ForeignListing listing) { listing_ = std::move(listing); }

  // Continues until the chunk is full, it has read many times as much, or it needs a listing.
  // Errors: the store's.
  Status Fill(ChunkBuilder& chunk);

 private:
  struct Root {
    std::string row_key = {};
    std::string row = {};
  };

  Status ReadRoots(std::size_t bytes_max);
  Status CompareRoot(ChunkBuilder& chunk);
  // `is_added`: the root is the last one in the chunk.
  Status ComparePages(ChunkBuilder& chunk, bool is_added);
  // Null unless the listing has the root at the position.
  ListedRoot* FindListed();
  void FinishRoot();
  std::string Stored(std::string_view row_key) const {
    return InDatabase(row_key, places_.PlaceOf(DatabaseOf(row_key)));
  }

  const SlotSet& slots_;
  CopiedTrees& trees_;
  SweepPosition next_;
  ForeignListing listing_;  // from `next_` on
  std::string tree_root_;   // the row at `next_`, while its pages are compared

  const StateView* view_ = nullptr;
  DatabasePlaces places_;
  std::deque<Root> roots_;           // read, and not reached yet
  std::deque<RowRange> ranges_;      // not read yet
  std::size_t read_bytes_left_ = 0;  // for this chunk
};

}  // namespace seshat
