#include "db/write_throttle.h"

#include <cstdlib>
#include <string>

namespace seshat {
namespace {

// The defaults of RocksDB's own write stalls.
constexpr std::uint64_t kSlowLevel0Files = 20;
constexpr std::uint64_t kFullLevel0Files = 36;
constexpr std::uint64_t kSlowCompactionBytes = std::uint64_t{64} << 30;
constexpr std::uint64_t kFullCompactionBytes = std::uint64_t{256} << 30;
// Early, because a write-out may add three files, and a compaction must end before writes stop.
constexpr std::uint64_t kSlowerLevel0Files = 24;
// Below max_write_buffer_number - 1 of a kv family, where RocksDB would stall.
constexpr std::uint64_t kFullUnflushedMemtables = 3;

}  // namespace

Backlog MeasureBacklog(rocksdb::DB& rocks, rocksdb::ColumnFamilyHandle* family) {
  using Properties = rocksdb::DB::Properties;
  std::uint64_t unflushed = 0;
  std::uint64_t compaction_bytes = 0;
  std::string level0_text;
  rocks.GetIntProperty(family, Properties::kNumImmutableMemTable, &unflushed);
  rocks.GetIntProperty(family, Properties::kEstimatePendingCompactionBytes, &compaction_bytes);
  rocks.GetProperty(family, Properties::kNumFilesAtLevelPrefix + "0", &level0_text);
  const std::uint64_t level0_files = std::strtoull(level0_text.c_str(), nullptr, 10);
  if (unflushed >= kFullUnflushedMemtables || level0_files >= kFullLevel0Files ||
      compaction_bytes >= kFullCompactionBytes) {
    return Backlog::kFull;
  }
  if (level0_files >= kSlowerLevel0Files || compaction_bytes >= kSlowCompactionBytes) {
    return Backlog::kSlower;
  }
  return level0_files >= kSlowLevel0Files ? Backlog::kSlow : Backlog::kNone;
}

}  // namespace seshat
