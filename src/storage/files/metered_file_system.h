// A file system for RocksDB that reports each read, write and sync to a DiskMeter.
#pragma once

#include <rocksdb/file_system.h>

#include <cstddef>
#include <memory>

#include "seshat/ports/disk_meter.h"

namespace seshat {

// While it exists, its thread's reads of metered files belong to one lookup.
// Threads: lives on a stack; does not nest.
struct MeteredLookup {
  explicit MeteredLookup(std::size_t its_block_bytes_max);
  ~MeteredLookup();
  MeteredLookup(const MeteredLookup&) = delete;
  MeteredLookup& operator=(const MeteredLookup&) = delete;

  // The read of a block fails if it is larger, or would be after decompression.
  const std::size_t block_bytes_max;
  bool is_too_large = false;
  bool has_waited = false;  // for the device
};

// Lifetime: `meter` outlives the result and its files.
std::shared_ptr<rocksdb::FileSystem> MakeMeteredFileSystem(
    const std::shared_ptr<rocksdb::FileSystem>& base, DiskMeter& meter);

}  // namespace seshat
