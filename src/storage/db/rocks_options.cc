#include "db/rocks_options.h"

#include <rocksdb/cache.h>
#include <rocksdb/env.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/table.h>
#include <rocksdb/version.h>
#include <rocksdb/write_buffer_manager.h>
#if ROCKSDB_MAJOR >= 8
#include <rocksdb/advanced_cache.h>
#endif

#include <algorithm>

#include "db/compaction_room.h"
#include "db/sliced_compaction.h"
#include "recovery/wal_file_system.h"
#include "rows/stored_rows.h"

namespace seshat {
namespace {

constexpr std::size_t kMebibyte = std::size_t{1} << 20;
constexpr double kBloomBitsPerKey = 10;
// Not 0 or -1: RocksDB derives from these limits when to run more compactions at once.
constexpr int kUnreachableFiles = 1 << 20;
constexpr std::uint64_t kUnreachableBytes = std::uint64_t{1} << 50;
// A compaction of level 0 reads up to twice this, and cannot be cut into slices. On a nearly full
// disk it may use half of the default free-space limit.
constexpr std::uint64_t kBaseLevelBytesMax = 256 * kMebibyte;

// About kLevel0Files write-outs. Level 0 then rewrites no more old rows than it brings new ones.
std::uint64_t BaseLevelBytesOf(const StorageMemory& memory) {
  const std::uint64_t write_out_bytes = (memory.write_buffer_bytes - MemtableBytesOf(memory)) / 2;
  return std::clamp<std::uint64_t>(kLevel0Files * write_out_bytes, 64 * kMebibyte,
                                   kBaseLevelBytesMax);
}

}  // namespace

RocksOptions::RocksOptions(const StorageOptions& options)
    : synced_manifest_(std::make_shared<SyncedManifest>()),
      env_(MakeWalEnv(options.env, synced_manifest_, options.meter)),
      cache_(rocksdb::NewLRUCache(options.memory.block_cache_bytes)),
      compaction_room_(std::make_shared<CompactionRoom>()),
      base_level_bytes_(BaseLevelBytesOf(options.memory)) {
  db_.env = env_.get();
  db_.create_if_missing = true;

  // Safety. wal_check.h has judged the log before RocksDB replays it; what is left must be whole.
  db_.wal_recovery_mode = rocksdb::WALRecoveryMode::kTolerateCorruptedTailRecords;
  db_.recycle_log_file_num = 0;
  db_.wal_compression = rocksdb::kNoCompression;
  db_.max_bgerror_resume_count = 0;
  db_.paranoid_checks = true;
  db_.max_subcompactions = 1;          // for ingestion_gate.h
  db_.write_dbid_to_manifest = false;  // as before RocksDB 9: every build writes the same records

  // Bounds.
  db_.listeners.push_back(compaction_room_);
  db_.max_total_wal_size = options.wal_bytes_max;
  db_.write_buffer_manager =
      std::make_shared<rocksdb::WriteBufferManager>(MemtableBytesOf(options.memory));
  db_.max_manifest_file_size = options.manifest_bytes_max;
  db_.max_open_files = options.open_tables_max;
  db_.fail_if_options_file_error = false;  // wal_file_system.h refuses them
  db_.max_background_jobs = 4;
  db_.bytes_per_sync = kMebibyte;
  db_.info_log_level = rocksdb::InfoLogLevel::WARN_LEVEL;
  db_.max_log_file_size = 16 * kMebibyte;
  db_.keep_log_file_num = 4;
  db_.stats_dump_period_sec = 0;
  db_.stats_persist_period_sec = 0;
}

void RocksOptions::SetMemory(const StorageMemory& memory) {
  cache_->SetCapacity(memory.block_cache_bytes);
  db_.write_buffer_manager->SetBufferSize(MemtableBytesOf(memory));
}

rocksdb::ColumnFamilyOptions RocksOptions::ForKind(FamilyKind kind) const {
  rocksdb::ColumnFamilyOptions family;
  family.write_buffer_size = 64 * kMebibyte;
  // Each family that is written takes a whole block of the write buffers; the default is 1 MiB.
  family.arena_block_size = kind == FamilyKind::kState ? 4 << 10 : 32 << 10;
  // A stall stops every write of the database, so each group is slowed down alone
  // (write_throttle.h). The limit on memtables stays, as the last bound on memory.
  family.max_write_buffer_number = kind == FamilyKind::kKv ? 6 : 3;
  family.level0_slowdown_writes_trigger = kUnreachableFiles;
  family.level0_stop_writes_trigger = kUnreachableFiles;
  family.soft_pending_compaction_bytes_limit = kUnreachableBytes;
  family.hard_pending_compaction_bytes_limit = kUnreachableBytes;
  family.target_file_size_base = 64 * kMebibyte;
  family.max_compaction_bytes = 384 * kMebibyte;  // well below the default free-space limit
  family.compaction_style = rocksdb::kCompactionStyleLevel;
  family.level_compaction_dynamic_level_bytes = true;
  family.compression = rocksdb::kLZ4Compression;
  // A file that reached across the pages would draw all of them into its compaction.
  family.sst_partitioner_factory =
      std::make_shared<FileCutter>(kind == FamilyKind::kKv ? kKeyRangePrefixBytes : 0);
  // A log's files do not overlap, so they leave level 0 without being rewritten. Only then can they
  // be deleted whole.
  if (kind == FamilyKind::kLog) family.level0_file_num_compaction_trigger = 1;
  if (kind == FamilyKind::kKv) {  // docs/design.md#compaction
    family.level0_file_num_compaction_trigger = kLevel0Files;
    family.max_bytes_for_level_base = base_level_bytes_;
    family.max_bytes_for_level_multiplier = 4;
    family.target_file_size_base = base_level_bytes_ / 8;
  }

  rocksdb::BlockBasedTableOptions table;
  // RocksDB 9 defaults to 6, which 7.8 cannot read. Data and backups must open with every build.
  table.format_version = 5;
  table.block_cache = cache_;
  // Indexes and filters count against the one cache, so that memory does not grow with the data.
  table.cache_index_and_filter_blocks = true;
  table.cache_index_and_filter_blocks_with_high_priority = true;
  table.pin_l0_filter_and_index_blocks_in_cache = true;
  // In pieces. Whole ones have half a megabyte each; where the cache cannot hold those of all
  // files, each read of a row would read and unpack one.
  table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
  table.partition_filters = true;
  if (kind == FamilyKind::kKv) {
    // Logs are read in order and never asked for a key that is absent.
    table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(kBloomBitsPerKey));
    table.whole_key_filtering = true;
  }
  family.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  return family;
}

rocksdb::ReadOptions IterationOptions() {
  rocksdb::ReadOptions options;
  options.ignore_range_deletions = true;
  return options;
}

}  // namespace seshat
