// The open RocksDB, its column families, and the map from logical names to generations.
//
// Who writes what into a family is the business of the log store and the state store.
#pragma once

#include <rocksdb/db.h>

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "db/compaction_delay.h"
#include "db/deleted_keys.h"
#include "db/family_layout.h"
#include "db/family_view.h"
#include "db/ingestion_gate.h"
#include "db/rocks_options.h"
#include "db/table_counts.h"
#include "db/write_throttle.h"
#include "files/rocks_status.h"
#include "rows/row_table.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/ports/log_store.h"
#include "seshat/ports/metrics.h"
#include "seshat/storage/storage_options.h"

namespace seshat {

// Of the rows in the default family that dropped groups leave; the id follows.
inline constexpr std::string_view kTombstoneRowPrefix = "dropped:";

// A physical column family. It stays readable while anyone holds it, even after it was dropped.
// Threads: immutable, but for the parts that it gives out, which say.
class Family {
 public:
  // `row_memory`: for its row table; null: it has none.
  Family(std::shared_ptr<rocksdb::DB> db, rocksdb::ColumnFamilyHandle* handle,
         std::uint64_t generation, StopSwitch& stop, std::shared_ptr<RowMemory> row_memory)
      : db_(std::move(db)),
        handle_(handle),
        generation_(generation),
        stored_(stop, *db_, handle),
        rows_(row_memory == nullptr ? nullptr
                                    : std::make_unique<RowTable>(stored_, std::move(row_memory))) {}
  ~Family() { db_->DestroyColumnFamilyHandle(handle_).PermitUncheckedError(); }
  Family(const Family&) = delete;
  Family& operator=(const Family&) = delete;

  rocksdb::ColumnFamilyHandle* handle() const { return handle_; }
  std::uint64_t generation() const { return generation_; }
  // Only kv families have them. All reads and writes of such a family go through its table.
  bool has_rows() const { return rows_ != nullptr; }
  RowTable& rows() const { return *rows_; }
  // Of kv families, for the thread that writes them: the processor time that it took to apply what
  // is not being written out yet, or a little more.
  std::chrono::nanoseconds& redo_time() const { return redo_time_; }
  // Of kv families.
  WriteThrottle& throttle() const { return throttle_; }
  // Of kv and log families.
  DeletedKeys& deleted_keys() const { return deleted_keys_; }
  TableCounts& table_counts() const { return table_counts_; }  // only for the TombstoneCompactor

 private:
  const std::shared_ptr<rocksdb::DB> db_;
  rocksdb::ColumnFamilyHandle* const handle_;
  const std::uint64_t generation_;
  const FamilyRows stored_;
  const std::unique_ptr<RowTable> rows_;
  mutable std::chrono::nanoseconds redo_time_{0};
  mutable WriteThrottle throttle_;
  mutable DeletedKeys deleted_keys_;
  mutable TableCounts table_counts_;
};

// The current families of one group.
struct GroupFamilies {
  GroupId group;
  std::array<std::shared_ptr<const Family>, kFamilyKinds.size()> families{};

  const std::shared_ptr<const Family>& family(FamilyKind kind) const {
    return families[static_cast<std::size_t>(kind)];
  }
  rocksdb::ColumnFamilyHandle* handle(FamilyKind kind) const { return family(kind)->handle(); }
};

// The rows of the family map: the generation behind each logical name.
// Errors: kCorruption, naming the database and the row; kIo.
Result<std::map<std::string, std::uint64_t>> ReadFamilyMap(
    rocksdb::DB& rocks, rocksdb::ColumnFamilyHandle* default_family);

std::unexpected<Error> UnknownGroup(GroupId group);

// Threads: thread-safe. A group's families are changed by one thread at a time.
class Database {
 public:
  // Pre:    CheckWal passed, with this `wal_end`, and the folder is ours.
  // Errors: kCorruption, kIo.
  static Result<std::unique_ptr<Database>> Open(const StorageOptions& options,
                                                const std::filesystem::path& rocksdb_dir,
                                                std::optional<std::uint64_t> wal_end,
                                                StopSwitch& stop, OpenReport& report);
  ~Database();

  rocksdb::DB& rocks() { return *db_; }
  rocksdb::ColumnFamilyHandle* default_family() const { return default_->handle(); }
  StopSwitch& stop() { return stop_; }
  IngestionGate& ingestion_gate() { return *ingestion_gate_; }
  CompactionDelay& compaction_delay() { return *compaction_delay_; }

  std::vector<GroupId> Groups() const;
  // The group's families of this moment; null for an unknown group. Cheap: for every read.
  std::shared_ptr<const GroupFamilies> Find(GroupId group) const;

  // Makes three empty families; the group exists once a batch with its map rows is written and
  // they are published. Errors: kFailedPrecondition if it exists; kIo.
  Result<std::shared_ptr<const GroupFamilies>> MakeGroup(GroupId group);
  // Makes an empty family of a generation that there has never been, which no map row names yet.
  // Errors: kIo (the node is stopping).
  Result<std::shared_ptr<const Family>> MakeNextGeneration(FamilyRole role);
  // `current` with this family in place of its own.
  static std::shared_ptr<const GroupFamilies> WithFamily(const GroupFamilies& current,
                                                         FamilyKind kind,
                                                         std::shared_ptr<const Family> family);
  // Adds the row that makes a family the current one after a restart.
  void AddMapRow(const GroupFamilies& families, FamilyKind kind, rocksdb::WriteBatch& batch);
  // From now on Find gives these. Pre: their map rows are durable.
  void Publish(std::shared_ptr<const GroupFamilies> families);
  // Writes and syncs `batch` with the removal of the group's map rows, then drops its families.
  // False: the node is stopping.
  bool DropGroup(const GroupFamilies& families, rocksdb::WriteBatch& batch);
  void SetMemory(const StorageMemory& memory);
  void AgeRowCaches();
  // Removes a family that no map row names; readers that hold it are not disturbed.
  void Drop(const Family& family);
  // To be held from before a map row is written until Publish and Drop are done, and by whoever
  // needs map rows and families that agree, and still do a moment later.
  Mutex& family_changes() { return family_changes_; }

  // Writes a batch, with a mark that says how far the last sync reached (wal_check.h); false when
  // that failed and the node is stopping. Durability: after Sync.
  bool Write(rocksdb::WriteBatch& batch, std::string_view what,
             const rocksdb::WriteOptions& options = rocksdb::WriteOptions())
      SESHAT_EXCLUDES(log_mutex_);
  // Flushes a family's memtables. `waits`: they are durable at return, or the node is stopping.
  void Flush(const Family& family, bool waits);
  // Makes everything in the write-ahead log durable; false when that failed and the node is
  // stopping.
  bool Sync();
  // Whether no mark says yet how far the last sync reached, of the log or of the manifest.
  bool IsMarkDue() SESHAT_EXCLUDES(log_mutex_);
  // The Error for the caller after a failed read: the node is stopping.
  std::unexpected<Error> ReadFailed(const rocksdb::Status& status, std::string_view what);

  // One row, empty when absent. Errors: kIo, kCorruption (the node is stopping).
  Result<std::optional<std::string>> ReadRow(rocksdb::ColumnFamilyHandle* family,
                                             std::string_view key);

  const std::filesystem::path& path() const { return path_; }
  const RowMemory& row_memory() const { return *row_memory_; }
  // For other databases of this node: the same caches and file system.
  const RocksOptions& options() const { return options_; }

 private:
  Database(const StorageOptions& options, std::filesystem::path rocksdb_dir, StopSwitch& stop);

  Status OpenFamilies();
  Status ReadMap(OpenReport& report);
  Result<std::shared_ptr<const Family>> MakeFamily(FamilyRole role, std::uint64_t generation);
  std::shared_ptr<const Family> Wrap(FamilyKind kind, rocksdb::ColumnFamilyHandle* handle,
                                     std::uint64_t generation) const;

  const std::filesystem::path path_;
  StopSwitch& stop_;
  RocksOptions options_;
  const std::shared_ptr<RowMemory> row_memory_;
  const std::shared_ptr<IngestionGate> ingestion_gate_ = std::make_shared<IngestionGate>();
  const std::shared_ptr<CompactionDelay> compaction_delay_;
  std::shared_ptr<rocksdb::DB> db_;
  std::uint64_t mark_key_ = 0;

  Mutex log_mutex_;  // held while the log is written
  // The sequence number after the last write of the log, and after the last that has been synced.
  std::atomic<std::uint64_t> logged_end_ = 0;
  std::atomic<std::uint64_t> synced_end_ = 0;
  std::uint64_t marked_end_ SESHAT_GUARDED_BY(log_mutex_) = 0;  // synced_end_ in the last mark
  ManifestPosition marked_manifest_ SESHAT_GUARDED_BY(log_mutex_);
  std::shared_ptr<const Family> default_;
  std::vector<rocksdb::ColumnFamilyHandle*> opened_;  // until ReadMap has sorted them

  Mutex family_changes_;
  mutable Mutex mutex_;
  // Of each logical name whose next generation was made by this process.
  std::map<std::string, std::uint64_t> highest_generations_ SESHAT_GUARDED_BY(mutex_);
  std::vector<std::shared_ptr<const GroupFamilies>> groups_ SESHAT_GUARDED_BY(mutex_);  // ascending
};

}  // namespace seshat
