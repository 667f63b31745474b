// TableCounts: the numbers of entries and tombstones in a family's table files.
//
// RocksDB loads them for only 20 of the files that a start or a compaction adds, and reports 0 for
// the others as long as they exist. Those are read here, once, from the files' properties.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/metadata.h>

#include <cstdint>
#include <map>
#include <vector>

namespace seshat {

// Threads: owned by one thread at a time.
class TableCounts {
 public:
  using Level = std::vector<rocksdb::SstFileMetaData>;

  // `num_entries` is 0 for a file that is unreadable, or left for a later call to keep this one
  // short.
  std::vector<Level> ListLevels(rocksdb::DB& rocks, rocksdb::ColumnFamilyHandle* family);

 private:
  struct Counts {
    std::uint64_t entries = 0;
    std::uint64_t deletions = 0;
  };

  std::map<std::uint64_t, Counts> loaded_;  // by file number
};

}  // namespace seshat
