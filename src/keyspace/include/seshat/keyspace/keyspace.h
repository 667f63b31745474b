// Keyspace: a group's rows as the commands that run see them.
//
// For the applier it lies over what is stored: it reads its own changes, keeps expiry index, counts
// and digests in step with them, and hands everything over as one batch. It reads nothing but the
// store and what it is given, so every replica that applies the same entries writes the same bytes,
// however the entries are split into batches. A read has a Keyspace of its own, which nobody
// changes. What the rows mean is not known here (transaction.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <memory_resource>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/entry_rules.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/client_events.h"
#include "seshat/keyspace/command_budget.h"
#include "seshat/keyspace/row_set.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// Where rows come from. Its errors are thrown (StoreFailure, NotInMemory: command_stops.h) and
// caught by the executor, so that commands need not pass them on. Threads: owned by its user.
class RowSource {
 public:
  virtual ~RowSource() = default;

  // The row's bytes; empty: there is no such row. `row_key` stays where it is, as long as the
  // keyspace that asks has the row.
  virtual RowData Read(std::string_view row_key) = 0;
  // Calls `visit` for each row in [first, end) in byte order until it returns false.
  virtual void Scan(
      std::string_view first, std::string_view end,
      const std::function<bool(std::string_view key, std::string_view value)>& visit) = 0;
  // As StateStore::Prefetch.
  virtual void Prefetch(std::span<const std::string> /*row_keys*/) const {}
  // False: its user catches NotInMemory, and repeats the read on a thread that may block.
  virtual bool MayBlock() const { return true; }
};

// A pointer to a row that Keyspace::EvictPages must keep.
// Lifetime: must not outlive its row.
class PinnedRow {
 public:
  explicit PinnedRow(Row& row) : row_(&row) { ++row_->pins_; }
  PinnedRow(const PinnedRow& other) noexcept : row_(other.row_) { ++row_->pins_; }
  PinnedRow& operator=(PinnedRow other) noexcept {
    std::swap(row_, other.row_);
    return *this;
  }
  ~PinnedRow() { --row_->pins_; }

  Row& operator*() const { return *row_; }
  Row* operator->() const { return row_; }

 private:
  Row* row_;
};

struct KeyspaceBatch {
  StateBatch writes = {};                          // `applied` is the last op
  std::optional<UnixMillis> earliest_expiry = {};  // of those that the batch added
  ClientEvents events = {};
  std::uint64_t fields_expired = 0;     // of hashes
  std::uint64_t objects_collected = 0;  // see Garbage::ObjectCount
  bool detaches_database = false;
};

// Threads: owned by its user. Lifetime: must not outlive its source.
class Keyspace {
 public:
  // `applied` is what the source holds.
  explicit Keyspace(RowSource& source, const AppliedState& applied = {});
  // For a read: its rows take their room from `memory`, and share their bytes with the store.
  Keyspace(RowSource& source, std::pmr::memory_resource& memory);
  ~Keyspace();

  // --- Rows. These throw OverBudget.

  Row& Find(std::string_view row_key);
  // Find for bulk changes: `bytes` are the row as Scan has just shown it. The source is not asked
  // again.
  Row& FindScanned(std::string_view row_key, std::string bytes);
  // The row's bytes, to be changed at once. Empty bytes: there is no such row any more.
  std::string& Edit(Row& row);
  // Edit for a few bytes, such as a count in an inner page. A savepoint keeps only those instead of
  // the whole row. Pre: they lie within the row.
  void Overwrite(Row& row, std::size_t offset, std::string_view bytes);
  // All rows of [first, end) in byte order, until `visit` returns false. `visit` changes nothing.
  void Scan(std::string_view first, std::string_view end,
            const std::function<bool(std::string_view key, std::string_view value)>& visit);

  // Frees the pages that were only read, once they are many, so that a command can go through a
  // value that is larger than memory. Views of pages that are not pinned become invalid.
  void EvictPages() {
    if (loaded_bytes_ > loaded_bytes_max_) EvictLoadedPages();
  }

  // Since the last batch.
  const std::vector<Row*>& changed() const { return changed_; }
  // One of them, or null. It reads nothing.
  const Row* FindChanged(std::string_view row_key) const;
  // Whether a database was erased or swapped, or HoldExpiry was called, since the last batch.
  bool has_changed_databases() const { return has_changed_databases_; }
  // Whether a read has taken a key as gone whose expiration is not logged yet.
  void NoteHiddenDueKey() { has_hidden_due_key_ = true; }
  bool has_hidden_due_key() const { return has_hidden_due_key_; }
  // Its rows are those of several shards. It cannot record moved trees then, and its key counts are
  // exact only in a run that turns out to be valid.
  void SpanShards() { spans_shards_ = true; }
  bool spans_shards() const { return spans_shards_; }

  // A number that no tree of this group had before.
  std::uint64_t NewTree() { return ++applied_.last_tree; }
  // Removes all pages of a tree without reading them, or leaves them as garbage (garbage.h).
  void EraseTree(int database, std::uint64_t tree, std::uint64_t last_page);
  // No root names the tree any more, and its pages were removed one by one.
  void ForgetTree(int database, std::uint64_t tree);
  // Whether MoveTree is allowed. Otherwise the pages have to be copied.
  bool CanMoveTree(std::uint64_t last_page) const {
    return last_page > kPagesErasedSingly && AllowsMovedTrees();
  }
  // Gives a tree to a root in another place without touching its pages. Returns its number there.
  std::uint64_t MoveTree(int from, std::uint64_t tree, int to);
  // Removes every key of a database, or of all, at a cost that does not depend on their number.
  // No Row is valid afterwards.
  void EraseDatabase(int place);
  void EraseAll();
  // Gives each of two databases the other's keys, and changes no row of a key.
  void SwapDatabases(int one, int other);
  void NoteChangeOfAllDatabases() { has_changed_databases_ = true; }
  // Sets AppliedState::holds_expiry, which counts as a change of all databases.
  void HoldExpiry(bool holds);

  // --- Budget and rollback.

  // Charges what follows to `budget`: twice each row that is changed, for the copy on its way to
  // the store, and once each other row that is read, except pages.
  void SetBudget(const CommandBudget& budget);
  CommandBudget& budget() { return budget_; }
  // Charges what the caller of the last Edit has added. Throws OverBudget.
  void ChargeLastEdit();
  // Starts to record how changes are undone. Savepoints do not nest, and no batch is taken in one.
  void SetSavepoint();
  // Undoes everything since SetSavepoint. Of earlier Rows, only the group's own rows that were not
  // changed since then stay valid.
  void RollBack();
  void ReleaseSavepoint();

  // --- What clients learn.

  ClientEvents& events() { return events_; }
  // Whether events() shall tell of every key that changes.
  void ReportKeys(bool wanted) { reports_keys_ = wanted; }
  bool reports_keys() const { return reports_keys_; }
  // A value was created, changed or removed. Remembered while clients wait for such.
  void NoteChange(const Row& row);
  // The row keys of what was noted since the last call, in the order of the changes.
  std::vector<std::string> TakeChanges();
  // A flush has taken effect. Of one across shards, only the home takes note.
  void NoteFlush() { has_flushed_ = true; }
  bool TakeFlush() { return std::exchange(has_flushed_, false); }
  void CountExpiredFields(std::uint64_t count) { fields_expired_ += count; }
  void CountCollected(std::uint64_t objects) { objects_collected_ += objects; }

  // --- Entries; for the applier.

  // Call it before BeginEntry. Rules of a lower level than an earlier entry's are ignored: a new
  // leader may not have learned yet that the cluster's level has risen.
  void AdoptRules(const EntryRules& rules);
  // A read has the cluster's level (ReadOptions).
  bool AtLevel(FeatureLevel level) const { return applied_.feature_level >= level; }
  // Starts an entry that the leader of `term` stamped with `stamp`. Returns the entry's time: the
  // stamp, or the group clock when that is ahead, for it never goes back.
  UnixMillis BeginEntry(UnixMillis stamp, Term term);
  // Raises the revision to `wall` in microseconds, which is above all that
  // an earlier cluster with this data can have issued. Source: docs/design.md#restore.
  void RaiseRevisionToClock(UnixMillis wall);
  // Starts one of the entry's own commands, which may hold many others, as EXEC does.
  void BeginLogCommand() { pages_erased_ = 0; }
  // Starts a command, and counts it: the revision that its writes carry.
  Revision BeginCommand();
  // Everything since the last call, with the row `applied` saying that entries up to `index` are
  // in. No Row is valid afterwards. The caller writes it to the store before the next Find.
  KeyspaceBatch TakeBatch(LogIndex index, Term term);
  // Lowers the bound of EvictPages. It changes no result.
  void LimitLoadedPages(std::size_t bytes) { loaded_bytes_max_ = bytes; }

  const RowSource& source() const { return source_; }
  const AppliedState& applied() const { return applied_; }
  AppliedState& applied() { return applied_; }
  // Between commands that are never written: lets go of rows that were only read, if they are many.
  void DropReadRows();
  // The memory of the rows changed since the last batch, as of the last ChargeLastEdit.
  std::size_t changed_bytes() const { return changed_bytes_; }

 private:
  // Notes the keys with this prefix of their rows that clients wait for.
  void NoteWaitedFor(std::string_view prefix);

  static constexpr std::uint64_t kPagesErasedSingly = 256;
  // Of one log command. It detaches further trees however small. Part of feature level 4.
  static constexpr std::uint64_t kPagesErasedMax = 2048;
  // Of the rows that were only read, for DropReadRows.
  static constexpr std::size_t kHeldBytesMax = std::size_t{128} << 20;

  // Of the pages that were read since the last batch.
  static constexpr std::size_t kLoadedBytesMax = std::size_t{32} << 20;

  struct Savepoint;

  void Load(Row& row);
  void Charge(Row& row, std::size_t bytes);
  void MarkChanged(Row& row);
  bool MustSave(const Row& row) const;
  void Save(Row& row);
  void EvictLoadedPages();
  bool IsErased(std::string_view row_key) const;
  void EraseLargeTree(std::string prefix);
  bool AllowsGarbage() const { return AtLevel(kFeatureLevelResilient) && !spans_shards_; }
  void ReplaceDatabase(int place);
  bool AllowsMovedTrees() const { return AtLevel(kFeatureLevelBounded) && !spans_shards_; }
  Row& MovedTreeRow(std::string_view tree_prefix);
  // By TreePrefix: the place of the tree's root.
  std::map<std::string, int> MovedTrees();
  template <typename IsMeant>
  void DropRows(const IsMeant& is_meant);
  template <typename IsMeant>
  void DropChangedRows(const IsMeant& is_meant);
  void Count(Row& row);
  void SumPages();
  void IndexExpiry(const Row& row, KeyspaceBatch& batch);

  RowSource& source_;
  // A write copies each row as it loads it, so that a view of the row sees a later Overwrite.
  const bool shares_rows_ = false;
  AppliedState applied_;
  RowSet rows_;  // since the last batch
  std::vector<Row*> changed_;
  // The first rows of `changed_` by key. Only Scan adds to it, so other commands do not pay for it.
  std::map<std::string_view, const Row*> sorted_changes_;
  std::vector<Row*> loaded_pages_;  // candidates for EvictPages
  std::size_t loaded_bytes_ = 0;
  std::size_t loaded_bytes_max_ = kLoadedBytesMax;
  Row* last_edit_ = nullptr;  // its size may have changed since it was counted
  CommandBudget budget_;
  std::uint64_t budget_number_ = 1;
  std::unique_ptr<Savepoint> savepoint_;      // kept for its buffers
  std::vector<std::string> erased_prefixes_;  // by this batch: the store still has such rows
  PrefixSet kept_prefixes_;                   // moved trees whose pages are under one of these
  std::vector<std::string> erased_pages_;     // likewise, their keys
  std::vector<std::string> noted_changes_;
  ClientEvents events_;
  bool has_flushed_ = false;
  std::uint64_t fields_expired_ = 0;     // in this batch
  std::uint64_t objects_collected_ = 0;  // likewise
  bool detaches_database_ = false;       // likewise, even if that was rolled back
  std::uint64_t pages_erased_ = 0;       // by this log command
  bool reports_keys_ = false;
  bool spans_shards_ = false;
  bool has_changed_databases_ = false;
  bool has_hidden_due_key_ = false;
  bool all_erased_ = false;  // likewise, everything but the group's own rows
  std::size_t held_bytes_ = 0;
  std::size_t changed_bytes_ = 0;
};

}  // namespace seshat
