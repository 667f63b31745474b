// The source's side of a move: the keys of some slots in chunks, while clients go on changing them.
// Source: docs/design.md#moving-slots.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/mutex.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/ports/state_store.h"

namespace seshat {

namespace v1 {
class ShardWrite;
}  // namespace v1

class ChunkBuilder;
class SlotSweep;

// The commands of a move beside its steps. Both need kFeatureLevelKeptReplies.
// root page bytes_max slots_max: lists the foreign rows from that SweepPosition on.
inline constexpr std::string_view kListForeign = "seshat.listforeign";
// move: changes nothing, but each replica keeps a view of its state after the entry.
inline constexpr std::string_view kPinView = "seshat.pinview";

// A comparison reads up to this many chunks' worth of rows at a time.
inline constexpr std::size_t kComparedChunksMax = 16;

// A place in the order in which a move compares rows: each root is followed by its pages.
struct SweepPosition {
  std::string root = {};   // with the number of the database, not its place
  std::uint64_t page = 0;  // 0: the root itself

  static SweepPosition End() { return {std::string(kGroupRowPrefix)}; }
  auto operator<=>(const SweepPosition&) const = default;
};

// The source's numbers of the trees that the target has, by the stored keys of their roots.
using CopiedTrees = std::map<std::string, std::uint64_t>;

// The keys of the rows that the applier has written: roots in some slots, and all pages.
// Threads: thread-safe.
class ChangedRows {
 public:
  ChangedRows(SlotSet slots, std::size_t bytes_max)
      : slots_(std::move(slots)), bytes_max_(bytes_max) {}

  // The applier gives the result to Add once the batch is written. `before` is the state
  // without the batch.
  std::vector<std::string> Select(const KeyspaceBatch& batch, const AppliedState& before)
      SESHAT_EXCLUDES(mutex_);
  void Add(std::vector<std::string> row_keys) SESHAT_EXCLUDES(mutex_);
  // The state was flushed or replaced, which ends the copy.
  void LoseTrack() SESHAT_EXCLUDES(mutex_);
  bool has_lost_track() const SESHAT_EXCLUDES(mutex_);
  // Of the keys since the last Take. It stays above `bytes_max` after an overflow.
  std::size_t bytes() const SESHAT_EXCLUDES(mutex_);
  std::size_t bytes_max() const { return bytes_max_; }
  bool IsHalfFull() const { return bytes() > bytes_max_ / 2; }
  // Those since the last call. Nothing: they have exceeded `bytes_max`.
  std::optional<std::set<std::string>> Take() SESHAT_EXCLUDES(mutex_);

 private:
  const SlotSet slots_;
  const std::size_t bytes_max_;

  mutable Mutex mutex_;
  std::optional<std::set<std::string>> row_keys_ SESHAT_GUARDED_BY(mutex_){std::in_place};
  std::size_t bytes_ SESHAT_GUARDED_BY(mutex_) = 0;
  bool has_lost_track_ SESHAT_GUARDED_BY(mutex_) = false;
};

// Makes the target's foreign rows equal to the rows of the slots, whatever the target has at first.
//
// A *sweep* compares all rows once. It is spread over *passes*, each of which reads one view. A
// pass first copies the rows behind the sweep that have changed since the previous pass, and then
// continues the sweep until the list of changes is half full. If the list overflows all the same,
// the sweep begins again. The copy is exact after a pass that began when the slots could not change
// any more, and that ends with IsSwept.
// Threads: owned by its user; may block. Lifetime: must not outlive its store.
class SlotCopy {
 public:
  // `changed_bytes_max` limits the memory for the keys of the rows that change during one pass.
  SlotCopy(const StateStore& store, GroupId group, SlotSet slots, std::size_t changed_bytes_max);
  ~SlotCopy();

  // The applier must tell it of every batch that the first view does not have.
  const std::shared_ptr<ChangedRows>& changes() const { return changes_; }

  // Before the first pass: the target has no foreign rows, so this sweep needs no listing.
  void AssumeEmptyTarget();
  // Before the first pass: the target has received a view as PreloadRows, with these trees.
  void SkipSweep(CopiedTrees trees);

  // `places` are the source's from before the target began to import.
  // Pre: the target has applied all chunks so far.
  // Errors: kUnavailable: the import must begin again, as after FLUSHDB; those of the store.
  Status BeginPass(const DatabasePlaces& places);
  bool IsPassDone() const { return roots_.empty() && (is_sweep_paused_ || IsSwept()); }
  bool IsSwept() const;
  // Whether the next chunk continues the sweep.
  bool IsSweeping() const { return roots_.empty() && !IsPassDone(); }
  // Whether clients change rows at more than half the rate at which this pass copies changed rows.
  bool IsFallingBehind() const;
  // How often the list of changes has overflowed.
  std::uint64_t overflows() const { return overflows_; }

  // Unless this is null, the sweep waits for the reply to kListForeign from there on.
  const SweepPosition* WantedListing() const;
  // Errors: kCorruption.
  Status AddListing(std::string_view reply);

  // Adds roots to `chunk` until it has about `bytes_max`, or twice that to finish a tree. A sweep
  // that finds few differences adds less, or nothing. Errors: the store's.
  Status Fill(std::size_t bytes_max, v1::ShardWrite& chunk);
  // Whether the last chunk creates a tree that the next one adds pages to. Otherwise the chunks of
  // a pass may be applied in any order.
  bool MustPrecedeNextChunk() const { return has_begun_tree_; }

 private:
  struct Root {
    std::string row_key = {};
    std::optional<std::string> row = {};  // nothing: not read yet
    std::uint64_t next_page = 0;          // where it goes on with all pages; 0: only changed ones
  };

  void QueueChangedRoots();
  // False: the chunk is full, and the root has more pages.
  Result<bool> AddRoot(Root& root, ChunkBuilder& chunk);
  Result<std::string> ReadRow(const std::string& row_key) const;
  // With the number of the database instead of its place.
  std::string AsSent(std::string_view row_key) const;

  const StateStore& store_;
  const GroupId group_;
  const SlotSet slots_;
  const std::shared_ptr<ChangedRows> changes_;
  CopiedTrees trees_;
  std::unique_ptr<SlotSweep> sweep_;
  std::uint64_t overflows_ = 0;

  // Of this pass.
  std::unique_ptr<StateView> view_;
  AppliedState applied_;
  std::deque<Root> roots_;      // changed, and not sent yet
  std::size_t root_count_ = 0;  // at its beginning
  std::size_t list_bytes_ = 0;  // of the changes that it copies
  std::set<std::string> changed_;
  bool is_sweep_paused_ = false;

  bool has_begun_tree_ = false;  // and not finished it, in the last chunk
};

// Where a purge goes on that has come as far as this root: without the user's key, which may be
// long.
std::string PurgeCursorAt(std::string_view row_key);
// At a replica's first foreign key in `slots` (empty: in any), or behind all keys. A purge that
// begins there does not make the applier step over what an earlier leader has deleted. May block.
// Errors: the store's.
Result<std::string> FindPurgeCursor(const StateStore& store, GroupId group,
                                    const SlotSet& slots = {});
// The last reply of a purge of some slots, if there are foreign keys in others.
inline constexpr std::int64_t kForeignKeysRemain = 2;

}  // namespace seshat
