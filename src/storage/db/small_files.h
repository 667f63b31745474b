// Finds the small table files of a log that are worth merging.
//
// Writes to any group flush the logs of all, and RocksDB never merges files that do not overlap. A
// quiet log thus gains a small file with each flush, and takes months to reach its size limit.
#pragma once

#include <rocksdb/metadata.h>

#include <cstdint>
#include <span>

namespace seshat {

inline constexpr std::uint64_t kMergedBytesMax = std::uint64_t{8} << 20;

// The first long run of small files, of at most kMergedBytesMax. Empty if there is none.
// Pre: `level` is in the order of its keys.
std::span<const rocksdb::SstFileMetaData> FindSmallFiles(
    std::span<const rocksdb::SstFileMetaData> level);

}  // namespace seshat
