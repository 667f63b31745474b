// The port StateStore on RocksDB.
#pragma once

#include <rocksdb/options.h>
#include <rocksdb/write_batch.h>

#include <chrono>
#include <cstddef>
#include <filesystem>
#include <memory>
#include <string_view>

#include "db/database.h"
#include "seshat/ports/state_store.h"
#include "stores/log_writer.h"

namespace seshat {

// Threads: thread-safe; writes to one group come from one thread at a time.
class RocksStateStore : public StateStore {
 public:
  RocksStateStore(Database& database, LogWriter& writer, const StorageOptions& options)
      : database_(database),
        writer_(writer),
        redo_time_max_(options.redo_time_max),
        erasure_bytes_max_(options.erasure_bytes_max),
        incoming_dir_(options.data_dir / "incoming") {}

  Result<Lookup> Get(GroupId group, std::string_view key, ReadTier tier) const override;
  Result<std::unique_ptr<StateView>> View(GroupId group) const override;
  void Write(GroupId group, StateBatch batch) override;

 private:
  // Writes `batch` in one step. False: the node is stopping.
  bool WriteAtomically(GroupId group, const Family& family, StateBatch& batch);
  // The same for a batch that erases too many rows to list in memory. Durability: synced at return.
  Status WriteAsTableFiles(GroupId group, const Family& family, const StateBatch& batch);
  // Has the family flushed when it would take long to apply again what it has only in memory.
  void BoundRedo(const Family& family);
  void WriteToNextGeneration(const GroupFamilies& current, const StateBatch& batch);

  Database& database_;
  LogWriter& writer_;
  const std::chrono::nanoseconds redo_time_max_;
  const std::size_t erasure_bytes_max_;
  const std::filesystem::path incoming_dir_;  // a start empties it
};

}  // namespace seshat
