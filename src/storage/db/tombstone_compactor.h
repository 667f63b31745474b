// TombstoneCompactor: compacts away deleted rows that RocksDB would leave.
//
// RocksDB compacts when levels grow, and tombstones are small. Without more writes, deleted rows
// keep their disk space and every scan steps over them. Two rules start a compaction here, and both
// keep its cost in proportion to the number of deletions:
//   - a whole family, when it has a tombstone for every four rows, in memtables or in table files;
//   - the range of the last level's files in which an eighth of the rows was deleted. This finds
//     few large rows beside many small ones. It uses a sample that a restart forgets.
// On a nearly full disk, far fewer deletions suffice, and it works in slices (sliced_compaction.h).
// The same pass merges the small files of logs (small_files.h).
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "db/database.h"
#include "seshat/base/time.h"

namespace seshat {

struct KeyRange {
  std::string first;
  std::string last;  // inclusive
};

// Flushes `family` and compacts `range` of it, or all, down to the last level. Blocks until that is
// done, the family is dropped, manual compactions are disabled or `canceled` is set.
// False: CompactionRoom has refused it.
bool CompactFamily(Database& database, const Family& family, const std::optional<KeyRange>& range,
                   std::atomic<bool>* canceled = nullptr);

// Threads: owned by one thread at a time.
class TombstoneCompactor {
 public:
  // `spare_bytes`: how much a compaction may write to the disk now.
  TombstoneCompactor(Database& database, std::function<std::uint64_t()> spare_bytes)
      : database_(database), spare_bytes_(std::move(spare_bytes)) {}

  // As StorageEngine::ReclaimSpace.
  void Run(MonotonicTime now);
  // As StorageEngine::ReclaimUrgently.
  bool RunUrgently(MonotonicTime now, std::uint64_t bytes_max);

 private:
  struct Watched {
    std::uint64_t changes = 0;  // a number that differs after writes that postpone a compaction
    MonotonicTime due_since = kNever;
    MonotonicTime not_before;
    MonotonicTime urgent_not_before;
    std::deque<KeyRange> slices;  // that RunUrgently has yet to compact
  };

  using Visitor = std::function<void(const Family&, FamilyKind, Watched&, MonotonicTime now)>;

  void VisitAll(MonotonicTime now, const Visitor& visit);
  // Subtracts what it writes from `bytes_left`. False: it has completed no slice.
  bool CompactSlices(const Family& family, Watched& watched, MonotonicTime now,
                     std::uint64_t& bytes_left);
  void Visit(const Family& family, FamilyKind kind, Watched& watched, MonotonicTime now);
  bool HasOldView() const;
  void WakeCompactions(const Family& family);

  Database& database_;
  const std::function<std::uint64_t()> spare_bytes_;
  std::map<std::uint32_t, Watched> watched_;  // by RocksDB's id of the family
  std::uint64_t sequence_ = 0;
  MonotonicTime written_at_;  // when `sequence_` was first seen
  MonotonicTime run_at_;
};

}  // namespace seshat
