// The port StateStore on the row tables and RocksDB.
#pragma once

#include <chrono>
#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "db/database.h"
#include "db/family_reaper.h"
#include "db/write_out.h"
#include "seshat/ports/disk_meter.h"
#include "seshat/ports/state_store.h"
#include "stores/log_writer.h"
#include "stores/reader_threads.h"

namespace seshat {

// Threads: thread-safe; writes to one group come from one thread at a time.
class RocksStateStore : public StateStore {
 public:
  RocksStateStore(Database& database, LogWriter& writer, WriteOutThread& write_out,
                  const StorageOptions& options)
      : database_(database),
        writer_(writer),
        write_out_(write_out),
        meter_(options.meter),
        redo_time_max_(options.redo_time_max),
        erasure_bytes_max_(options.erasure_bytes_max) {}

  Result<Lookup> Get(GroupId group, std::string_view key, ReadTier tier) const override;
  void Prefetch(GroupId group, std::span<const std::string> keys) const override;
  ParallelReader* ReaderIfDiskBound() const override;
  Result<std::unique_ptr<StateView>> View(GroupId group) const override;
  void Write(GroupId group, StateBatch batch) override;

  void StopReadingAhead() { readers_.Stop(); }

 private:
  // Each of these writes a batch in one step. After an error the node must stop.
  Status WriteToFamily(GroupId group, const Family& family, StateBatch& batch);
  Status WriteThroughLog(const Family& family, std::span<const StateOp> ops);
  // For a batch that erases too many rows to list in memory. Durability: synced at return.
  Status WriteAsTableFiles(const Family& family, const StateBatch& batch);
  Status WriteToNextGeneration(const GroupFamilies& current, const StateBatch& batch);
  // Has the family written out when it would take long to apply again what it has only in memory.
  void BoundRedo(const std::shared_ptr<const Family>& family);

  Database& database_;
  LogWriter& writer_;
  WriteOutThread& write_out_;
  const DiskMeter* const meter_;  // null: nothing is read ahead
  const std::chrono::nanoseconds redo_time_max_;
  const std::size_t erasure_bytes_max_;
  FamilyReaper reaper_;
  mutable ReaderThreads readers_;
};

}  // namespace seshat
