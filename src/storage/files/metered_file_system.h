// A file system for RocksDB that reports each read, write and sync to a DiskMeter.
#pragma once

#include <rocksdb/file_system.h>

#include <memory>

#include "seshat/ports/disk_meter.h"

namespace seshat {

// Lifetime: `meter` outlives the result and its files.
std::shared_ptr<rocksdb::FileSystem> MakeMeteredFileSystem(
    const std::shared_ptr<rocksdb::FileSystem>& base, DiskMeter& meter);

}  // namespace seshat
