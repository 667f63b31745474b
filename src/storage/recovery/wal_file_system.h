// The file system under RocksDB, with log files that have their final length from the start.
//
// Syncing a file that has grown means writing its new length too, a second write. A log file is
// therefore extended once, by its whole preallocation, and ends in zeros until they are
// overwritten; RocksDB cuts them off when it closes the file. After a crash they are still there
// (wal_reader.h).
//
// The first sync of a block that was only set aside also has to note that it is in use now. So
// zeros are written some way ahead of the log, and most syncs find blocks that are in use.
//
// It refuses OPTIONS files, which nothing reads. For each family that is made or dropped, RocksDB
// would write and parse the options of all families while every write waits.
#pragma once

#include <rocksdb/env.h>

#include <memory>

#include "recovery/synced_manifest.h"

namespace seshat {

// `base`: the default one when null; not owned, outlives the result. `manifest`: to be told of each
// sync of the manifest.
std::unique_ptr<rocksdb::Env> MakeWalEnv(rocksdb::Env* base,
                                         std::shared_ptr<SyncedManifest> manifest);

}  // namespace seshat
