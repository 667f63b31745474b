// The options of the storage engine, and what it reports when it opens.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/ports/snapshot_store.h"
#include "seshat/ports/state_store.h"

namespace rocksdb {
class Env;
}  // namespace rocksdb

namespace seshat {

class DiskMeter;

// What may be kept in memory, in bytes.
struct StorageMemory {
  std::size_t block_cache_bytes = std::size_t{256} << 20;
  std::size_t row_cache_bytes = std::size_t{256} << 20;     // clean rows
  std::size_t write_buffer_bytes = std::size_t{256} << 20;  // dirty rows and memtables
};

struct StorageOptions {
  std::filesystem::path data_dir;  // made when missing
  StorageMemory memory = {};
  // Beyond it the oldest families are flushed. A start reads the write-ahead log twice.
  std::uint64_t wal_bytes_max = std::uint64_t{96} << 20;
  // Queued log writes. Callers stay below it; one who does not waits in LogStore::Write.
  std::size_t log_write_bytes_max = std::size_t{512} << 20;
  std::size_t log_batch_bytes_max = std::size_t{16} << 20;  // what one sync covers at most, about
  // How long after the last sync the log writer records how far that sync reached.
  std::chrono::milliseconds idle_mark_delay{100};
  // A start applies again what had not been written out. Commands whose applying took longer than
  // this, in processor time, are written out; so are those whose rows would take as long to read
  // back. Per group.
  std::chrono::milliseconds redo_time_max{2000};
  // After opening, compactions wait for StorageEngine::StartCompacting, but at most this long.
  std::chrono::milliseconds compaction_delay_max{0};
  // RocksDB begins a new manifest beyond it. Each snapshot copies the manifest. Keep it well above
  // what describes the live files, about 300 bytes for each.
  std::uint64_t manifest_bytes_max = std::uint64_t{16} << 20;
  // Deletions of StateBatch::erased_prefixes beyond it are written to table files, not to memory.
  std::size_t erasure_bytes_max = std::size_t{4} << 20;
  int open_tables_max = 4096;   // files; beyond it those used least are closed
  rocksdb::Env* env = nullptr;  // not owned, outlives the engine; tests put a faulty disk here
  DiskMeter* meter = nullptr;   // not owned, outlives the engine; may be null
};

// A tail of the write-ahead log or the manifest that had never been synced and was found torn at
// start.
struct TornTail {
  std::filesystem::path file;
  std::uint64_t offset = 0;          // cut there; later files are gone
  std::uint64_t bytes_dropped = 0;   // in all files, without the zeros they end in
  std::filesystem::path kept_aside;  // folder with copies of what was dropped
  std::string damage;                // what was found, for people
};

// What start-up found and mended; for the log.
struct OpenReport {
  std::optional<TornTail> torn_tail;  // of the write-ahead log
  std::optional<TornTail> torn_manifest;
  std::vector<std::string> dropped_families;  // not in the map: left by a crash between two steps
  // Damaged, or from a newer version: not listed, and left where they are. Each names the file.
  std::vector<std::string> unusable_snapshots;
  bool gave_up_reserve = false;  // the disk was too full to start without it
};

// A group of this node as it goes on in another cluster.
struct NewBeginning {
  GroupId group;
  // In the place of what is applied, and finished; null: that stays. To be let go before the
  // engine.
  std::shared_ptr<IncomingState> state = {};
  std::vector<StateOp> rows = {};  // put into what is applied
  LogIndex first_index = {};       // of the log, which is empty from then on
  std::string snapshot_row = {};
  std::string state_row = {};
};

struct TableBytes {
  std::uint64_t live = 0;
  std::uint64_t only_in_snapshots = 0;
};

// What an inspection of a data directory or a snapshot has found.
struct DirectoryFindings {
  std::vector<std::string> damage;  // each names the file or the row
  std::vector<std::string> notes;   // no loss: what the next start of the node mends by itself
};

}  // namespace seshat
