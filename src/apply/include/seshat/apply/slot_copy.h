// The source's side of a move: the keys of some slots in chunks, while clients go on changing them.
// Source: docs/design.md#shards.
#pragma once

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

// The keys of the rows that the applier has written: roots in some slots, and all pages. When they
// exceed `bytes_max`, page 0 of a tree stands for all its pages.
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
  // Any row may have changed.
  void LoseTrack() SESHAT_EXCLUDES(mutex_);
  // Those since the last call. Nothing: it has lost track, also because they were too many.
  std::optional<std::set<std::string>> Take() SESHAT_EXCLUDES(mutex_);

 private:
  const SlotSet slots_;
  const std::size_t bytes_max_;

  Mutex mutex_;
  std::optional<std::set<std::string>> row_keys_ SESHAT_GUARDED_BY(mutex_){std::in_place};
  std::size_t bytes_ SESHAT_GUARDED_BY(mutex_) = 0;
};

// The first pass has all keys, each later one what has changed since the one before. The copy is
// exact after a pass that began when the slots could not change any more.
// Threads: owned by its user; may block. Lifetime: must not outlive its store.
class SlotCopy {
 public:
  // `changed_bytes_max` limits the memory for the keys of the rows that change during one pass.
  SlotCopy(const StateStore& store, GroupId group, const SlotSet& slots,
           std::size_t changed_bytes_max);

  // The applier must tell it of every batch that is written after the first pass has begun.
  const std::shared_ptr<ChangedRows>& changes() const { return changes_; }

  // `places` are the source's from before the target began to import.
  // Errors: kUnavailable: a new copy is needed, as after FLUSHDB; those of the store.
  Status BeginPass(const DatabasePlaces& places);
  // What this pass reads.
  const StateView& view() const { return *view_; }
  const AppliedState& applied() const { return applied_; }
  // The target has received the first pass as PreloadRows, with these trees.
  void SkipFirstPass(std::map<std::string, std::uint64_t> trees) {
    ranges_.clear();
    trees_ = std::move(trees);
  }
  bool IsPassDone() const { return roots_.empty() && ranges_.empty(); }
  // Adds roots to `chunk` until it has about `bytes_max`, twice that to finish a tree, or the pass
  // is done. Errors: the store's.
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

  Status FindRoots();
  // False: the chunk is full, and the root has more pages.
  Result<bool> AddRoot(Root& root, v1::ShardWrite& chunk);
  Result<std::string> ReadRow(const std::string& row_key) const;

  const StateStore& store_;
  const GroupId group_;
  const SlotSet slots_;
  const std::shared_ptr<ChangedRows> changes_;
  std::map<std::string, std::uint64_t> trees_;  // that the target has, by the key of their root

  // Of this pass.
  std::unique_ptr<StateView> view_;
  AppliedState applied_;
  std::deque<RowRange> ranges_;  // not scanned yet
  std::deque<Root> roots_;       // not sent yet
  std::set<std::string> changed_;

  // Of this chunk.
  std::size_t bytes_max_ = 0;
  std::size_t bytes_ = 0;
  bool has_begun_tree_ = false;  // and not finished it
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
