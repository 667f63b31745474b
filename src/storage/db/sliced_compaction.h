// Compacting on a disk that has no room for a second copy of a family.
//
// The family is compacted one key range, or slice, at a time. RocksDB rewrites every file that
// overlaps a file of the level above, so those files must end where the slices do. The output of a
// compaction is not known in advance, and a full disk stops the node. So the output is counted, and
// the compaction is canceled at a limit.
#pragma once

#include <rocksdb/metadata.h>
#include <rocksdb/sst_partitioner.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/mutex.h"

namespace seshat {

// The first key of each slice but the first, ascending. A slice has whole files of the last level:
// at least 16 MiB, and 1/128 of the level.
std::vector<std::string> SliceStarts(const std::vector<rocksdb::SstFileMetaData>& last_level);

// Threads: thread-safe once `slice_starts` and `bytes_max` are set.
struct CompactionLimit {
  std::vector<std::string> slice_starts = {};
  std::uint64_t bytes_max = 0;
  std::atomic<std::uint64_t> bytes{0};
  std::atomic<bool> is_exceeded{false};  // for CompactRangeOptions::canceled
};

// Ends table files where a key's first `prefix_bytes` change, and enforces a CompactionLimit.
// Threads: thread-safe.
class FileCutter final : public rocksdb::SstPartitionerFactory {
 public:
  explicit FileCutter(std::size_t prefix_bytes)
      : by_prefix_(rocksdb::NewSstPartitionerFixedPrefixFactory(prefix_bytes)) {}

  // For the manual compactions that start from now on; null: none.
  void SetLimit(std::shared_ptr<CompactionLimit> limit) SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    limit_ = std::move(limit);
  }

  const char* Name() const override { return "FileCutter"; }
  std::unique_ptr<rocksdb::SstPartitioner> CreatePartitioner(
      const rocksdb::SstPartitioner::Context& context) const override;

 private:
  const std::shared_ptr<rocksdb::SstPartitionerFactory> by_prefix_;

  mutable Mutex mutex_;
  std::shared_ptr<CompactionLimit> limit_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
