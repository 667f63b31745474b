#include "seshat/storage/storage_engine.h"

#include <fmt/core.h>
#include <rocksdb/write_batch.h>
#include <rocksdb/write_buffer_manager.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <map>
#include <string>
#include <system_error>
#include <utility>

#include "db/database.h"
#include "db/tombstone_compactor.h"
#include "files/directory_lock.h"
#include "files/disk_reserve.h"
#include "files/posix_file.h"
#include "files/rocks_status.h"
#include "offline/new_beginning.h"
#include "recovery/manifest_check.h"
#include "recovery/wal_check.h"
#include "seshat/base/check.h"
#include "seshat/base/mutex.h"
#include "seshat/base/try.h"
#include "seshat/v1/storage.pb.h"
#include "stores/log_writer.h"
#include "stores/rocks_log_store.h"
#include "stores/rocks_snapshot_store.h"
#include "stores/rocks_state_store.h"

namespace seshat {
namespace {

constexpr std::uint32_t kKnownPeerVersion = 1;
// What a start writes besides the tables: a manifest, the options, the first block of a log.
constexpr std::uint64_t kStartBytes = std::uint64_t{16} << 20;

std::string PeerKey(NodeId peer) {
  return fmt::format("{}{}", kPeerRowPrefix, peer.value());
}

Result<struct statvfs> FileSystemOf(const std::filesystem::path& path) {
  struct statvfs facts{};
  if (::statvfs(path.c_str(), &facts) != 0) return SystemError("cannot ask for free space", path);
  return facts;
}

// For an unprivileged process.
std::uint64_t FreeBytes(const struct statvfs& facts) {
  return std::uint64_t{facts.f_bavail} * facts.f_frsize;
}

std::uint64_t SizeOf(const std::filesystem::path& folder) {
  std::uint64_t bytes = 0;
  std::error_code ignored;  // RocksDB removes files while we look
  for (std::filesystem::directory_iterator it(folder, ignored), end; !ignored && it != end;
       it.increment(ignored)) {
    std::error_code gone;
    const std::uint64_t size = it->file_size(gone);
    if (!gone) bytes += size;
  }
  return bytes;
}

}  // namespace

// Threads: thread-safe, as StorageEngine.
class StorageEngine::Impl {
 public:
  Impl(StorageOptions storage_options, FatalHandler& fatal, Metrics& node_metrics, NodeId node)
      : options(std::move(storage_options)),
        metrics(node_metrics),
        rocksdb_dir(options.data_dir / "rocksdb"),
        reserve(options.data_dir, options.memory.write_buffer_bytes + kStartBytes),
        labels{{"node_id", fmt::format("{}", node.value())}},
        db_size(node_metrics.GetGauge("storage_db_size_bytes",
                                      "Bytes in the folder of the node's database.", labels)),
        disk_free(node_metrics.GetGauge("storage_disk_free_bytes",
                                        "Free bytes on the data directory's file system.", labels)),
        sync_seconds(node_metrics.GetHistogram(
            "storage_wal_sync_seconds", "How long a sync of the write-ahead log took.", labels,
            {0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5})),
        stall_seconds(node_metrics.GetCounter(
            "storage_write_stall_seconds_total",
            "How long writes were held up because flushes or compactions lag behind.", labels)),
        compactions_running(
            node_metrics.GetGauge("storage_compactions_running", "Compactions under way.", labels)),
        compactions_pending(node_metrics.GetGauge(
            "storage_compactions_pending", "Column families that need a compaction.", labels)),
        block_cache(GetMemoryGauge(node_metrics, labels, "block_cache")),
        memtables(GetMemoryGauge(node_metrics, labels, "memtables")),
        row_cache(GetMemoryGauge(node_metrics, labels, "row_cache")),
        log_writes(GetMemoryGauge(node_metrics, labels, "log_writes")),
        stop(fatal) {}

  Status Start() {
    SESHAT_TRY(MakeFolder(rocksdb_dir));
    SESHAT_TRY_ASSIGN(lock, DirectoryLock::Take(options.data_dir));
    SESHAT_TRY(MakeRoom());
    const std::filesystem::path torn_dir = options.data_dir / "rocksdb-torn-tail";
    SESHAT_TRY_ASSIGN(report.torn_manifest, CheckManifest(rocksdb_dir, torn_dir));
    SESHAT_TRY_ASSIGN(const CheckedWal wal, CheckWal(rocksdb_dir, torn_dir));
    report.torn_tail = wal.cut;
    SESHAT_TRY_ASSIGN(database, Database::Open(options, rocksdb_dir, wal.end, stop, report));
    writer = std::make_unique<LogWriter>(options, *database, sync_seconds);
    log = std::make_unique<RocksLogStore>(*database, *writer);
    state = std::make_unique<RocksStateStore>(*database, *writer, options);
    compactor = std::make_unique<TombstoneCompactor>(*database, [this] { return SpareBytes(); });
    SESHAT_TRY(log->AddGroupsToWriter());
    SESHAT_TRY_ASSIGN(snapshots,
                      RocksSnapshotStore::Open(options, *database, metrics, labels, report));
    return writer->Start();
  }

  // A start that fails for want of room leaves the reserve given up, and the next one finds it.
  Status MakeRoom() {
    SESHAT_TRY_ASSIGN(const struct statvfs facts, FileSystemOf(options.data_dir));
    if (FreeBytes(facts) >= reserve.bytes()) return {};
    SESHAT_TRY_ASSIGN(report.gave_up_reserve, reserve.GiveUp());
    return {};
  }

  // A flush or a compaction that fails for lack of space stops the node.
  std::uint64_t SpareBytes() const {
    const Result<struct statvfs> facts = FileSystemOf(options.data_dir);
    const std::uint64_t free_bytes = facts ? FreeBytes(*facts) : 0;
    return free_bytes -
           std::min<std::uint64_t>(free_bytes, reserve.bytes() + options.wal_bytes_max);
  }

  void RefreshDatabaseMetrics() {
    rocksdb::DB& rocks = database->rocks();
    const auto read = [&](const std::string& property) {
      std::uint64_t value = 0;
      rocks.GetAggregatedIntProperty(property, &value);
      return static_cast<double>(value);
    };
    compactions_running.Set(read(rocksdb::DB::Properties::kNumRunningCompactions));
    compactions_pending.Set(read(rocksdb::DB::Properties::kCompactionPending));
    std::uint64_t cached = 0;  // not read(): all families share the one cache
    rocks.GetIntProperty(rocksdb::DB::Properties::kBlockCacheUsage, &cached);
    block_cache.Set(static_cast<double>(cached));
    memtables.Set(
        static_cast<double>(database->options().db().write_buffer_manager->memory_usage()));
    row_cache.Set(static_cast<double>(database->row_memory().bytes()));
    log_writes.Set(static_cast<double>(writer->BytesInFlight()));
    std::map<std::string, std::string> figures;
    rocks.GetMapProperty(rocksdb::DB::Properties::kDBStats, &figures);
    const std::uint64_t stalled_us =
        std::strtoull(figures["db.user_write_stall_micros"].c_str(), nullptr, 10);
    const std::uint64_t counted_us = stalled_us_counted.exchange(stalled_us);
    stall_seconds.Increment(static_cast<double>(stalled_us - counted_us) / 1e6);
  }

  Status PutPeer(const std::string& key, std::string_view store_id) {
    v1::KnownPeer row;
    row.set_version(kKnownPeerVersion);
    row.set_store_id(std::string(store_id));
    rocksdb::WriteBatch batch;
    SESHAT_CHECK(batch.Put(database->default_family(), key, row.SerializeAsString()).ok());
    if (database->Write(batch, "cannot remember a peer") && database->Sync()) {
      writer->RecordSync();
      return {};
    }
    return MakeError(ErrorCode::kIo, "cannot write the row " + key);
  }

  const StorageOptions options;
  Metrics& metrics;
  const std::filesystem::path rocksdb_dir;
  const DiskReserve reserve;
  const MetricLabels labels;
  Gauge& db_size;
  Gauge& disk_free;
  Histogram& sync_seconds;
  Counter& stall_seconds;
  Gauge& compactions_running;
  Gauge& compactions_pending;
  Gauge& block_cache;
  Gauge& memtables;
  Gauge& row_cache;
  Gauge& log_writes;
  std::atomic<std::uint64_t> stalled_us_counted{0};  // in stall_seconds
  OpenReport report;

  // In the order of dependence: each uses those above it.
  StopSwitch stop;
  std::optional<DirectoryLock> lock;
  std::unique_ptr<Database> database;
  std::unique_ptr<LogWriter> writer;
  std::unique_ptr<RocksLogStore> log;
  std::unique_ptr<RocksStateStore> state;
  std::unique_ptr<RocksSnapshotStore> snapshots;
  std::unique_ptr<TombstoneCompactor> compactor;

  Mutex peers_mutex;  // two first handshakes of one peer must not both be the first
};

StorageEngine::StorageEngine(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

StorageEngine::~StorageEngine() {
  Stop();
  impl_->writer->RecordLastSteps();
}

Result<std::unique_ptr<StorageEngine>> StorageEngine::Open(const StorageOptions& options,
                                                           FatalHandler& fatal, Metrics& metrics,
                                                           NodeId node) {
  auto impl = std::make_unique<Impl>(options, fatal, metrics, node);
  SESHAT_TRY(impl->Start());
  std::unique_ptr<StorageEngine> engine(new StorageEngine(std::move(impl)));
  engine->RefreshMetrics();
  return engine;
}

LogStore& StorageEngine::log() {
  return *impl_->log;
}

StateStore& StorageEngine::state() {
  return *impl_->state;
}

SnapshotStore& StorageEngine::snapshots() {
  return *impl_->snapshots;
}

const OpenReport& StorageEngine::open_report() const {
  return impl_->report;
}

Result<std::string> StorageEngine::RememberPeer(NodeId peer, std::string_view store_id) {
  const std::string key = PeerKey(peer);
  const MutexLock lock(impl_->peers_mutex);
  SESHAT_TRY_ASSIGN(std::optional<std::string> row,
                    impl_->database->ReadRow(impl_->database->default_family(), key));
  if (!row) {
    SESHAT_TRY(impl_->PutPeer(key, store_id));
    return std::string(store_id);
  }
  v1::KnownPeer known;
  if (!known.ParseFromString(*row) || known.version() == 0 || known.version() > kKnownPeerVersion) {
    return MakeError(ErrorCode::kCorruption,
                     fmt::format("{}: the row {} does not decode or is newer than version {}",
                                 impl_->rocksdb_dir.string(), key, kKnownPeerVersion));
  }
  return known.store_id();
}

Status StorageEngine::ReplacePeer(NodeId peer, std::string_view store_id) {
  const MutexLock lock(impl_->peers_mutex);
  return impl_->PutPeer(PeerKey(peer), store_id);
}

Status StorageEngine::BeginAnew(const std::vector<NewBeginning>& groups) {
  const MutexLock lock(impl_->peers_mutex);
  return WriteNewBeginnings(*impl_->database, *impl_->writer, groups);
}

void StorageEngine::SetMemory(const StorageMemory& memory) {
  impl_->database->SetMemory(memory);
}

void StorageEngine::AgeRowCaches() {
  impl_->database->AgeRowCaches();
}

Result<DiskSpace> StorageEngine::MeasureDisk() const {
  SESHAT_TRY_ASSIGN(struct statvfs facts, FileSystemOf(impl_->options.data_dir));
  const DiskSpace space{.free_bytes = FreeBytes(facts),
                        .total_bytes = std::uint64_t{facts.f_blocks} * facts.f_frsize};
  impl_->disk_free.Set(static_cast<double>(space.free_bytes));
  return space;
}

std::uint64_t StorageEngine::ReserveBytes() const {
  return impl_->reserve.bytes();
}

Status StorageEngine::KeepReserve() {
  return impl_->reserve.Keep();
}

std::uint64_t StorageEngine::StateBytes(GroupId group) const {
  const std::shared_ptr<const GroupFamilies> families = impl_->database->Find(group);
  if (families == nullptr) return 0;
  const auto read = [&](const std::string& property) {
    std::uint64_t value = 0;
    impl_->database->rocks().GetIntProperty(families->handle(FamilyKind::kKv), property, &value);
    return value;
  };
  return read(rocksdb::DB::Properties::kLiveSstFilesSize) +
         read(rocksdb::DB::Properties::kCurSizeAllMemTables);
}

void StorageEngine::CompactState(GroupId group) {
  const std::shared_ptr<const GroupFamilies> families = impl_->database->Find(group);
  if (families != nullptr) CompactFamily(*impl_->database, *families->family(FamilyKind::kKv), {});
}

void StorageEngine::ReclaimSpace(MonotonicTime now) {
  impl_->compactor->Run(now);
}

TableBytes StorageEngine::MeasureTables() const {
  return impl_->snapshots->MeasureTables();
}

Duration StorageEngine::WriteDelay(GroupId group, MonotonicTime now) {
  const std::shared_ptr<const GroupFamilies> families = impl_->database->Find(group);
  if (families == nullptr) return Duration(0);
  // The log counts too: a leader takes no more writes than it applies.
  const Duration delay = families->family(FamilyKind::kKv)->throttle().Delay(now, [&] {
    rocksdb::DB& rocks = impl_->database->rocks();
    return std::max(MeasureBacklog(rocks, families->handle(FamilyKind::kKv)),
                    MeasureBacklog(rocks, families->handle(FamilyKind::kLog)));
  });
  if (delay > Duration(0))
    impl_->stall_seconds.Increment(std::chrono::duration<double>(delay).count());
  return delay;
}

void StorageEngine::StopCompacting() {
  impl_->database->rocks().DisableManualCompaction();
}

void StorageEngine::RefreshMetrics() {
  impl_->db_size.Set(static_cast<double>(SizeOf(impl_->rocksdb_dir)));
  impl_->RefreshDatabaseMetrics();
  impl_->snapshots->RefreshMetrics();
}

void StorageEngine::Stop() {
  impl_->writer->Stop();
}

}  // namespace seshat
