// RocksDB's settings, all in one place; docs/design.md#rocksdb says why.
#pragma once

#include <rocksdb/options.h>

#include <cstddef>
#include <cstdint>
#include <memory>

#include "db/family_layout.h"
#include "recovery/wal_file_system.h"
#include "seshat/storage/storage_options.h"

namespace rocksdb {
class Cache;
class Env;
}  // namespace rocksdb

namespace seshat {

class CompactionRoom;

// The part of the write buffers that memtables get, which hold the logs. Dirty rows get the rest.
inline std::size_t MemtableBytesOf(const StorageMemory& memory) {
  return memory.write_buffer_bytes / 3;
}

// So many write-outs start a compaction of level 0. write_throttle.cc tolerates more.
inline constexpr int kLevel0Files = 12;

// Threads: immutable, but for SetMemory, which is thread-safe.
class RocksOptions {
 public:
  explicit RocksOptions(const StorageOptions& options);

  const rocksdb::DBOptions& db() const { return db_; }
  rocksdb::DBOptions& db() { return db_; }
  // What db().env points to: a database must not outlive it.
  std::shared_ptr<rocksdb::Env> env() const { return env_; }
  // Of the database that was opened with these.
  ManifestPosition synced_manifest() const { return synced_manifest_->position(); }
  // Of the database that was opened with these.
  void SetMemory(const StorageMemory& memory);
  CompactionRoom& compaction_room() const { return *compaction_room_; }
  rocksdb::ColumnFamilyOptions ForDefault() const { return ForKind(FamilyKind::kState); }
  rocksdb::ColumnFamilyOptions ForKind(FamilyKind kind) const;

 private:
  std::shared_ptr<SyncedManifest> synced_manifest_;
  std::shared_ptr<rocksdb::Env> env_;
  std::shared_ptr<rocksdb::Cache> cache_;
  std::shared_ptr<CompactionRoom> compaction_room_;
  std::uint64_t base_level_bytes_;
  rocksdb::DBOptions db_;
};

// What every iterator starts from. RocksDB 7.8.3 ends an iteration with an OK status at a file
// whose first block cannot be read, unless it need not look for range tombstones; no family has
// any (docs/design.md#rocksdb).
rocksdb::ReadOptions IterationOptions();

}  // namespace seshat
