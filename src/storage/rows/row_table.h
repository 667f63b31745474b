// RowTable: the rows of one group in memory, in front of its table files.
//
// It is both the write buffer and the cache. A batch changes only the table. From time to time the
// changed rows are written out, all at once and as of the end of one batch; the Raft log can redo
// the batches after it. Rows that are written out may be evicted.
//
// Each batch has a version, and each row the version of its last change. A view reads the table's
// rows up to its own version, and otherwise a snapshot of the files. If a view can find a row in
// neither after a change, the row is retired: it stays in a second index until no view needs it.
// So opening a view copies nothing, and an old view holds at most the rows that were dirty when it
// was opened. Source: docs/design.md#the-row-table.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "rows/cache_probes.h"
#include "rows/changed_keys.h"
#include "rows/key_filter.h"
#include "rows/row_index.h"
#include "rows/row_memory.h"
#include "rows/stored_rows.h"
#include "seshat/base/mutex.h"
#include "seshat/ports/state_store.h"

namespace seshat {

class TableView;

// What is not written out yet.
struct DirtyRows {
  std::size_t bytes = 0;
  std::uint64_t rows = 0;
  std::uint64_t deletions = 0;  // of rows that the files may have; not counted in `rows`
};

// Threads: thread-safe; Write and WriteAround come from one thread at a time.
// Lifetime: `stored` outlives the table, and the table its views.
class RowTable {
 public:
  RowTable(const StoredRows& stored, std::shared_ptr<RowMemory> memory);
  ~RowTable();
  RowTable(const RowTable&) = delete;
  RowTable& operator=(const RowTable&) = delete;

  // As in StateStore. Readers see all of a batch or nothing.
  Result<Lookup> Get(std::string_view key, ReadTier tier) SESHAT_EXCLUDES(mutex_);
  void Prefetch(std::span<const std::string> keys) SESHAT_EXCLUDES(mutex_);
  std::shared_ptr<const TableView> View() SESHAT_EXCLUDES(mutex_);
  void Write(std::vector<StateOp> ops) SESHAT_EXCLUDES(mutex_);

  // A batch that `write` makes directly in the stored rows. It calls Forget for each key that it
  // changes. Pre: nothing is dirty.
  Status WriteAround(const std::function<Status()>& write) SESHAT_EXCLUDES(mutex_);
  void Forget(std::string_view key) SESHAT_EXCLUDES(mutex_);

  // Passes all batches so far to `sink`. Reads and writes go on meanwhile.
  // Errors: those of `sink`; all later write-outs then fail too.
  Status WriteOut(RowSink& sink) SESHAT_EXCLUDES(write_out_mutex_, mutex_);
  // Returns when the write-out that is running, if any, has ended.
  void AwaitWriteOut() SESHAT_EXCLUDES(write_out_mutex_);
  DirtyRows dirty() const SESHAT_EXCLUDES(mutex_);
  // Whether a replay of the batches that no write-out has taken would read more than `reads_max`
  // rows from the files; only changed rows count. A large group is allowed more, because each
  // compaction may rewrite all of its rows.
  bool IsReplayTooLong(std::uint64_t reads_max) const SESHAT_EXCLUDES(mutex_);
  // The group has no more use for these rows, so nothing has to be written out. Views stay valid.
  void Abandon() SESHAT_EXCLUDES(mutex_);
  bool is_abandoned() const SESHAT_EXCLUDES(mutex_);

  // Evicts rows while the node's memory is full.
  void MakeRoom() SESHAT_EXCLUDES(mutex_);
  // Evicts some rows that were not used lately. A table makes room only among its own rows, so
  // without this an idle one would keep the memory that busy ones need.
  void Age() SESHAT_EXCLUDES(mutex_);

  // Builds a filter that answers lookups of absent rows, once they have cost as much as the scan
  // that it needs; drops one that holds mostly deleted keys. Returns how many rows it has scanned,
  // about `rows_max` at most; a large row counts as several. The next call continues the scan.
  // Errors: those of a scan. Threads: one call at a time.
  Result<std::size_t> MaintainFilter(std::size_t rows_max) SESHAT_EXCLUDES(mutex_);

 private:
  friend class TableView;
  using Slot = RowIndex::Slot;

  // The batches between two write-outs.
  struct Changes {
    std::shared_ptr<ChangedKeys> keys;  // null: there are none
    std::size_t key_bytes = 0;
    DirtyRows dirty;
    std::uint64_t replay_reads = 0;
  };

  std::uint32_t HashOf(std::string_view key) const;

  // Pre: the table has no such row.
  bool IsKnownAbsent(std::uint32_t hash) const SESHAT_REQUIRES(mutex_) {
    return filter_ != nullptr && !filter_scan_at_ && !filter_->MayContain(hash);
  }
  void AddToFilter(std::uint32_t hash) SESHAT_REQUIRES(mutex_);
  void DropFilter() SESHAT_REQUIRES(mutex_);
  // Begins or drops the filter. Returns where its scan has to continue, if anywhere.
  std::optional<std::string> PlanFilter() SESHAT_EXCLUDES(mutex_);

  std::shared_ptr<TableView> OpenView() SESHAT_REQUIRES(mutex_);
  void CloseView(TableView& view) SESHAT_EXCLUDES(mutex_);
  // The newest view up to `version` that would lose the row, or null.
  TableView* ViewThatNeeds(const TableRow& row, std::uint64_t version) SESHAT_REQUIRES(mutex_);
  // Before the slot's row is changed or evicted.
  void RetireIfNeeded(const Slot& slot) SESHAT_REQUIRES(mutex_);
  // Before the stored rows change.
  void PinViews() SESHAT_EXCLUDES(mutex_);
  // Null: the view has to read the stored rows.
  const RowRef* FindFor(const TableView& view, std::uint32_t hash, std::string_view key,
                        bool counts_as_use) SESHAT_REQUIRES(mutex_);
  // The rows of `keys` that are in memory for the view, in the same order.
  std::vector<RowRef> FindAllFor(const TableView& view, std::span<const std::string_view> keys)
      SESHAT_EXCLUDES(mutex_);
  Result<Lookup> GetFor(const TableView& view, std::string_view key, ReadTier tier)
      SESHAT_EXCLUDES(mutex_);
  // Caches a row that was read from the stored rows when they had the version `written`.
  void Cache(std::uint32_t hash, RowRef row, std::uint64_t written) SESHAT_REQUIRES(mutex_);

  void WriteInSteps(std::span<StateOp> ops) SESHAT_EXCLUDES(mutex_);
  void BeginLongWrite() SESHAT_EXCLUDES(mutex_);
  void EndLongWrite(bool is_stored) SESHAT_EXCLUDES(mutex_);
  // `prepared`, if set, is a row with this key and value.
  void Put(std::uint32_t hash, std::string_view key, RowValue value, RowRef prepared)
      SESHAT_REQUIRES(mutex_);
  void CountDirty(const TableRow& row, int sign) SESHAT_REQUIRES(mutex_);
  Result<std::shared_ptr<TableView>> Freeze() SESHAT_EXCLUDES(mutex_);

  void Evict(Slot& slot) SESHAT_REQUIRES(mutex_);
  void EvictIfClean(std::span<const std::string> keys) SESHAT_EXCLUDES(mutex_);
  void AdvanceClock() SESHAT_REQUIRES(mutex_);
  // Reports the table's memory, and evicts in at most `steps_max` steps while the node's is full.
  // False: more steps would help.
  bool Settle(std::size_t steps_max) SESHAT_REQUIRES(mutex_);
  void Report() SESHAT_REQUIRES(mutex_);

  const StoredRows& stored_;
  const std::shared_ptr<RowMemory> memory_;
  CacheProbes probes_;
  Mutex write_out_mutex_;

  mutable Mutex mutex_;
  CondVar long_write_ended_;
  RowIndex rows_ SESHAT_GUARDED_BY(mutex_);
  RowIndex retired_ SESHAT_GUARDED_BY(mutex_);
  // The versions of the last batch, of the last that a write-out has taken, and of the last that
  // is stored.
  std::uint64_t version_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::uint64_t frozen_version_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::uint64_t written_version_ SESHAT_GUARDED_BY(mutex_) = 0;
  Changes changes_ SESHAT_GUARDED_BY(mutex_);                // after frozen_version_
  Changes frozen_ SESHAT_GUARDED_BY(mutex_);                 // up to it, while they are written out
  std::vector<TableView*> views_ SESHAT_GUARDED_BY(mutex_);  // the oldest first
  // What readers see during a write that is too long for one hold of the mutex.
  std::shared_ptr<TableView> before_long_write_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t long_writes_ SESHAT_GUARDED_BY(mutex_) = 0;  // begun so far
  std::size_t row_bytes_ SESHAT_GUARDED_BY(mutex_) = 0;      // in both indexes
  RowBytes reported_ SESHAT_GUARDED_BY(mutex_);
  // When its scan has ended, it has the key of every stored row that is not in `rows_`. May be
  // null.
  std::unique_ptr<KeyFilter> filter_ SESHAT_GUARDED_BY(mutex_);
  std::optional<std::string> filter_scan_at_ SESHAT_GUARDED_BY(mutex_);
  // Lookups that the stored rows answered with "absent", since the last filter was dropped.
  std::uint64_t absent_reads_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::uint64_t stored_rows_ SESHAT_GUARDED_BY(mutex_) = 0;  // estimated at the last write-out
  bool is_abandoned_ SESHAT_GUARDED_BY(mutex_) = false;
};

}  // namespace seshat
