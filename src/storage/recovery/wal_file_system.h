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
// It deletes no file after a write or sync of the manifest has failed. That record may reach the
// disk all the same, and RocksDB could delete the tables that it names before the node has stopped.
//
// It refuses OPTIONS files, which nothing reads. For each family that is made or dropped, RocksDB
// would write and parse the options of all families while every write waits.
#pragma once

#include <rocksdb/env.h>

#include <atomic>
#include <compare>
#include <cstdint>
#include <memory>

#include "seshat/base/mutex.h"
#include "seshat/ports/disk_meter.h"

namespace seshat {

// How far RocksDB's manifest has been synced. The durable marks in the write-ahead log carry it, so
// that the next start can tell a manifest whose un-synced tail was torn by a power failure from one
// that is damaged (manifest_check.h).
//
// In order of time: a manifest with a higher number is a later one.
struct ManifestPosition {
  std::uint64_t number = 0;  // of the file; 0: none yet
  std::uint64_t bytes = 0;

  auto operator<=>(const ManifestPosition&) const = default;
};

// Threads: thread-safe.
class SyncedManifest {
 public:
  ManifestPosition position() const;
  void Advance(ManifestPosition to);
  // Of a write or a sync.
  void NoteFailure() { has_failed_ = true; }
  bool has_failed() const { return has_failed_; }

 private:
  std::atomic<bool> has_failed_{false};
  mutable Mutex mutex_;
  ManifestPosition position_ SESHAT_GUARDED_BY(mutex_);
};

// `base`: the default one when null; not owned, outlives the result. `manifest`: to be told of each
// sync of the manifest. `meter`: as StorageOptions::meter.
std::unique_ptr<rocksdb::Env> MakeWalEnv(rocksdb::Env* base,
                                         std::shared_ptr<SyncedManifest> manifest,
                                         DiskMeter* meter = nullptr);

}  // namespace seshat
