#include "seshat/storage/storage_engine.h"

#include <fmt/core.h>
#include <rocksdb/write_batch.h>
#include <rocksdb/write_buffer_manager.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "db/compaction_room.h"
#include "db/database.h"
#include "db/family_layout.h"
#include "db/table_files.h"
#include "db/tombstone_compactor.h"
#include "db/write_out.h"
#include "files/directory_lock.h"
#include "files/disk_reserve.h"
#include "files/posix_file.h"
#include "files/rocks_status.h"
#include "recovery/manifest_check.h"
#include "recovery/wal_check.h"
#include "seshat/base/check.h"
#include "seshat/base/error.h"
#include "seshat/base/mutex.h"
#include "seshat/base/try.h"
#include "seshat/storage/storage_options.h"
#include "seshat/v1/storage.pb.h"
#include "stores/log_writer.h"
#include "stores/rocks_incoming_state.h"
#include "stores/rocks_log_store.h"
#include "stores/rocks_snapshot_store.h"
#include "stores/rocks_state_store.h"

namespace seshat {
namespace {

// What the rows of the default family begin with that hold the store ids of peers.
constexpr std::string_view kPeerRowPrefix = "peer:";
constexpr std::uint32_t kKnownPeerVersion = 1;
// What a start writes besides the tables: a manifest, the options, the first block of a log.
constexpr std::uint64_t kStartBytes = std::uint64_t{16} << 20;
constexpr std::size_t kFilterScanRowsMax = 500'000;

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

// What a group's families are before the batch, and with it.
struct Change {
  std::shared_ptr<const GroupFamilies> before;
  std::shared_ptr<const GroupFamilies> after;
};

void AddRows(const NewBeginning& group, const GroupFamilies& families, rocksdb::WriteBatch& batch) {
  rocksdb::ColumnFamilyHandle* const kv = families.handle(FamilyKind::kKv);
  for (const StateOp& op : group.rows) {
    SESHAT_CHECK((op.value ? batch.Put(kv, op.key, *op.value) : batch.Delete(kv, op.key)).ok());
  }
  // Records of the log as it was lie before its beginning, and go with the next compaction.
  rocksdb::ColumnFamilyHandle* const state = families.handle(FamilyKind::kState);
  SESHAT_CHECK(batch.Put(state, kLogStartRow, EncodeLogStart(group.first_index)).ok());
  SESHAT_CHECK(batch.Put(state, kSnapshotRow, group.snapshot_row).ok());
  SESHAT_CHECK(batch.Put(state, kStateRow, group.state_row).ok());
}

Change AddBeginning(Database& database, const NewBeginning& group, rocksdb::WriteBatch& batch) {
  Change change{.before = database.Find(group.group), .after = {}};
  SESHAT_CHECK_MSG(change.before != nullptr, "an unknown group begins anew");
  change.after = change.before;
  if (group.state != nullptr) {
    // No other kind of incoming state is made here.
    change.after = static_cast<RocksIncomingState&>(*group.state).Install(*change.before);
    for (const FamilyKind kind : {FamilyKind::kLog, FamilyKind::kKv}) {
      database.AddMapRow(*change.after, kind, batch);
    }
  }
  AddRows(group, *change.after, batch);
  return change;
}

Status ForgetRows(Database& database, std::string_view prefix, rocksdb::WriteBatch& batch) {
  rocksdb::ColumnFamilyHandle* const family = database.default_family();
  const std::unique_ptr<rocksdb::Iterator> rows(
      database.rocks().NewIterator(IterationOptions(), family));
  for (rows->Seek(prefix); rows->Valid() && rows->key().starts_with(prefix); rows->Next()) {
    SESHAT_CHECK(batch.Delete(family, rows->key()).ok());
  }
  if (rows->status().ok()) return {};
  return database.ReadFailed(rows->status(), "cannot read the rows about the former cluster");
}

}  // namespace

StorageEngine::StorageEngine(const StorageOptions& options, FatalHandler& fatal, Metrics& metrics,
                             NodeId node)
    : options_(options),
      rocksdb_dir_(options.data_dir / "rocksdb"),
      reserve_(std::make_unique<DiskReserve>(options.data_dir,
                                             options.memory.write_buffer_bytes + kStartBytes)),
      metrics_(metrics),
      labels_{{"node_id", fmt::format("{}", node.value())}},
      disk_free_(metrics.GetGauge("storage_disk_free_bytes",
                                  "Free bytes on the data directory's file system.", labels_)),
      stall_seconds_(metrics.GetCounter(
          "storage_write_stall_seconds_total",
          "How long writes were held up because flushes or compactions lag behind.", labels_)),
      stop_(std::make_unique<StopSwitch>(fatal)) {}

StorageEngine::~StorageEngine() {
  if (!is_open_) return;
  Stop();
  write_out_.reset();
  writer_->RecordLastSteps();
}

Result<std::unique_ptr<StorageEngine>> StorageEngine::Open(const StorageOptions& options,
                                                           FatalHandler& fatal, Metrics& metrics,
                                                           NodeId node) {
  std::unique_ptr<StorageEngine> engine(new StorageEngine(options, fatal, metrics, node));
  SESHAT_TRY(engine->Start());
  engine->is_open_ = true;
  engine->RefreshMetrics();
  return engine;
}

Status StorageEngine::Start() {
  SESHAT_TRY(MakeFolder(rocksdb_dir_));
  SESHAT_TRY_ASSIGN(DirectoryLock lock, DirectoryLock::Take(options_.data_dir));
  lock_ = std::make_unique<DirectoryLock>(std::move(lock));
  SESHAT_TRY(TableFiles::RemoveLeftovers(rocksdb_dir_));
  SESHAT_TRY(MakeRoom());
  const std::filesystem::path torn_dir = options_.data_dir / "rocksdb-torn-tail";
  SESHAT_TRY_ASSIGN(report_.torn_manifest, CheckManifest(rocksdb_dir_, torn_dir));
  SESHAT_TRY_ASSIGN(const CheckedWal wal, CheckWal(rocksdb_dir_, torn_dir));
  report_.torn_tail = wal.cut;
  SESHAT_TRY_ASSIGN(database_, Database::Open(options_, rocksdb_dir_, wal.end, *stop_, report_));
  Histogram& sync_seconds = metrics_.GetHistogram(
      "storage_wal_sync_seconds", "How long a sync of the write-ahead log took.", labels_,
      {0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5});
  writer_ = std::make_unique<LogWriter>(options_, *database_, sync_seconds);
  write_out_ = std::make_unique<WriteOutThread>(*database_);
  log_ = std::make_unique<RocksLogStore>(*database_, *writer_);
  state_ = std::make_unique<RocksStateStore>(*database_, *writer_, *write_out_, options_);
  compactor_ = std::make_unique<TombstoneCompactor>(*database_, [this] { return SpareBytes(); });
  SESHAT_TRY(log_->AddGroupsToWriter());
  SESHAT_TRY_ASSIGN(snapshots_,
                    RocksSnapshotStore::Open(options_, *database_, metrics_, labels_, report_));
  return writer_->Start();
}

// A start that fails for want of room leaves the reserve given up, and the next one finds it.
Status StorageEngine::MakeRoom() {
  SESHAT_TRY_ASSIGN(const struct statvfs facts, FileSystemOf(options_.data_dir));
  if (FreeBytes(facts) >= reserve_->bytes()) return {};
  SESHAT_TRY_ASSIGN(report_.gave_up_reserve, reserve_->GiveUp());
  return {};
}

// A flush or a compaction that fails for lack of space stops the node.
std::uint64_t StorageEngine::SpareBytes() const {
  const Result<struct statvfs> facts = FileSystemOf(options_.data_dir);
  const std::uint64_t free_bytes = facts ? FreeBytes(*facts) : 0;
  return free_bytes -
         std::min<std::uint64_t>(free_bytes, reserve_->bytes() + options_.wal_bytes_max);
}

LogStore& StorageEngine::log() {
  return *log_;
}

StateStore& StorageEngine::state() {
  return *state_;
}

SnapshotStore& StorageEngine::snapshots() {
  return *snapshots_;
}

Status StorageEngine::PutPeer(const std::string& key, std::string_view store_id) {
  v1::KnownPeer row;
  row.set_version(kKnownPeerVersion);
  row.set_store_id(std::string(store_id));
  rocksdb::WriteBatch batch;
  SESHAT_CHECK(batch.Put(database_->default_family(), key, row.SerializeAsString()).ok());
  if (database_->Write(batch, "cannot remember a peer") && database_->Sync()) {
    writer_->RecordSync();
    return {};
  }
  return MakeError(ErrorCode::kIo, "cannot write the row " + key);
}

Result<std::string> StorageEngine::RememberPeer(NodeId peer, std::string_view store_id) {
  const std::string key = fmt::format("{}{}", kPeerRowPrefix, peer.value());
  const MutexLock lock(peers_mutex_);
  SESHAT_TRY_ASSIGN(std::optional<std::string> row,
                    database_->ReadRow(database_->default_family(), key));
  if (!row) {
    SESHAT_TRY(PutPeer(key, store_id));
    return std::string(store_id);
  }
  v1::KnownPeer known;
  if (!known.ParseFromString(*row) || known.version() == 0 || known.version() > kKnownPeerVersion) {
    return MakeError(ErrorCode::kCorruption,
                     fmt::format("{}: the row {} does not decode or is newer than version {}",
                                 rocksdb_dir_.string(), key, kKnownPeerVersion));
  }
  return known.store_id();
}

Status StorageEngine::BeginAnew(const std::vector<NewBeginning>& groups) {
  const MutexLock lock(peers_mutex_);
  const MutexLock changing(database_->family_changes());
  rocksdb::WriteBatch batch;
  std::vector<Change> changes;
  for (const NewBeginning& group : groups) {
    changes.push_back(AddBeginning(*database_, group, batch));
    // The rows go past the table, so it must have neither later nor earlier versions of them.
    const Family& kv = *changes.back().after->family(FamilyKind::kKv);
    if (!WriteOut(*database_, kv)) return MakeError(ErrorCode::kIo, "the node is stopping");
    for (const StateOp& op : group.rows) kv.rows().Forget(op.key);
  }
  for (const std::string_view prefix : {kPeerRowPrefix, kTombstoneRowPrefix}) {
    SESHAT_TRY(ForgetRows(*database_, prefix, batch));
  }
  if (!database_->Write(batch, "cannot begin anew") || !database_->Sync()) {
    return MakeError(ErrorCode::kIo, "cannot write to " + database_->path().string());
  }
  writer_->RecordSync();
  for (std::size_t i = 0; i < groups.size(); ++i) {
    const Change& change = changes[i];
    writer_->AddGroup(*change.after, groups[i].first_index, groups[i].first_index);
    if (change.after == change.before) continue;
    database_->Publish(change.after);
    for (const FamilyKind kind : {FamilyKind::kLog, FamilyKind::kKv}) {
      database_->Drop(*change.before->family(kind));
    }
  }
  return {};
}

void StorageEngine::SetMemory(const StorageMemory& memory) {
  database_->SetMemory(memory);
  write_out_->KeepLimit();
}

void StorageEngine::AgeRowCaches() {
  database_->AgeRowCaches();
}

void StorageEngine::MaintainKeyFilters() {
  std::size_t rows_left = kFilterScanRowsMax;
  for (const GroupId id : database_->Groups()) {
    const std::shared_ptr<const GroupFamilies> group = database_->Find(id);
    if (group == nullptr) continue;  // dropped meanwhile
    const Result<std::size_t> rows =
        group->family(FamilyKind::kKv)->rows().MaintainFilter(rows_left);
    if (!rows) return;  // the node is stopping
    rows_left -= std::min(rows_left, *rows);
  }
}

Result<DiskSpace> StorageEngine::MeasureDisk() const {
  SESHAT_TRY_ASSIGN(struct statvfs facts, FileSystemOf(options_.data_dir));
  const DiskSpace space{.free_bytes = FreeBytes(facts),
                        .total_bytes = std::uint64_t{facts.f_blocks} * facts.f_frsize};
  disk_free_.Set(static_cast<double>(space.free_bytes));
  return space;
}

std::uint64_t StorageEngine::ReserveBytes() const {
  return reserve_->bytes();
}

Status StorageEngine::KeepReserve() {
  return reserve_->Keep();
}

std::uint64_t StorageEngine::StateBytes(GroupId group) const {
  const std::shared_ptr<const GroupFamilies> families = database_->Find(group);
  if (families == nullptr) return 0;
  const auto read = [&](const std::string& property) {
    std::uint64_t value = 0;
    database_->rocks().GetIntProperty(families->handle(FamilyKind::kKv), property, &value);
    return value;
  };
  return read(rocksdb::DB::Properties::kLiveSstFilesSize) +
         read(rocksdb::DB::Properties::kCurSizeAllMemTables) +
         families->family(FamilyKind::kKv)->rows().dirty().bytes;
}

void StorageEngine::CompactState(GroupId group) {
  const std::shared_ptr<const GroupFamilies> families = database_->Find(group);
  if (families != nullptr) CompactFamily(*database_, *families->family(FamilyKind::kKv), {});
}

void StorageEngine::ReclaimSpace(MonotonicTime now) {
  compactor_->Run(now);
}

bool StorageEngine::ReclaimUrgently(MonotonicTime now, std::uint64_t bytes_max) {
  return compactor_->RunUrgently(now, bytes_max);
}

void StorageEngine::LimitCompactions(std::optional<std::uint64_t> kept_bytes) {
  database_->options().compaction_room().SetLimit(
      {.files = database_->rocks().GetDBOptions().sst_file_manager,
       .path = rocksdb_dir_,
       .kept_bytes = kept_bytes});
}

void StorageEngine::ReleaseWal() {
  for (const GroupId id : database_->Groups()) {
    const std::shared_ptr<const GroupFamilies> group = database_->Find(id);
    if (group == nullptr || stop_->stopped()) continue;
    for (const FamilyKind kind : kFamilyKinds)
      database_->Flush(*group->family(kind), /*waits=*/true);
  }
  if (stop_->stopped()) return;
  // A failing disk is a background error, which stops the node.
  database_->rocks().Flush({}, database_->default_family()).PermitUncheckedError();
}

std::uint64_t StorageEngine::UnflushedBytes() const {
  return database_->row_memory().used().dirty +
         database_->options().db().write_buffer_manager->memory_usage();
}

std::uint64_t StorageEngine::SnapshotBytes() const {
  return UnflushedBytes() + database_->options().synced_manifest().bytes;
}

TableBytes StorageEngine::MeasureTables() const {
  return snapshots_->MeasureTables();
}

Duration StorageEngine::WriteDelay(GroupId group, MonotonicTime now) {
  const std::shared_ptr<const GroupFamilies> families = database_->Find(group);
  if (families == nullptr) return Duration(0);
  // The log counts too: a leader takes no more writes than it applies.
  const Duration delay = families->family(FamilyKind::kKv)->throttle().Delay(now, [&] {
    rocksdb::DB& rocks = database_->rocks();
    return std::max(MeasureBacklog(rocks, families->handle(FamilyKind::kKv)),
                    MeasureBacklog(rocks, families->handle(FamilyKind::kLog)));
  });
  if (delay > Duration(0)) {
    StartCompacting();
    stall_seconds_.Increment(std::chrono::duration<double>(delay).count());
  }
  return delay;
}

void StorageEngine::StartCompacting() {
  database_->compaction_delay().End();
}

void StorageEngine::StopCompacting() {
  database_->rocks().DisableManualCompaction();
}

void StorageEngine::RefreshMetrics() {
  using Properties = rocksdb::DB::Properties;
  rocksdb::DB& rocks = database_->rocks();
  const auto set = [&](const char* name, const char* help, std::uint64_t value) {
    metrics_.GetGauge(name, help, labels_).Set(static_cast<double>(value));
  };
  const auto set_memory = [&](const char* owner, std::uint64_t bytes) {
    GetMemoryGauge(metrics_, labels_, owner).Set(static_cast<double>(bytes));
  };
  const auto sum = [&](const std::string& property) {
    std::uint64_t value = 0;
    rocks.GetAggregatedIntProperty(property, &value);
    return value;
  };
  set("storage_db_size_bytes", "Bytes in the folder of the node's database.", SizeOf(rocksdb_dir_));
  std::uint64_t running = 0;  // not a sum: each family reports those of the whole database
  rocks.GetIntProperty(Properties::kNumRunningCompactions, &running);
  set("storage_compactions_running", "Compactions under way.", running);
  set("storage_compactions_pending", "Column families that need a compaction.",
      sum(Properties::kCompactionPending));
  std::uint64_t cached = 0;  // not a sum: all families share the one cache
  rocks.GetIntProperty(Properties::kBlockCacheUsage, &cached);
  set_memory("block_cache", cached);
  const RowBytes rows = database_->row_memory().used();
  set_memory("memtables",
             database_->options().db().write_buffer_manager->memory_usage() + rows.dirty);
  set_memory("row_cache", rows.clean);
  set_memory("log_writes", writer_->BytesInFlight());
  std::map<std::string, std::string> figures;
  rocks.GetMapProperty(Properties::kDBStats, &figures);
  const std::uint64_t stalled_us =
      std::strtoull(figures["db.user_write_stall_micros"].c_str(), nullptr, 10);
  const std::uint64_t counted_us = stalled_us_counted_.exchange(stalled_us);
  stall_seconds_.Increment(static_cast<double>(stalled_us - counted_us) / 1e6);
  snapshots_->RefreshMetrics();
}

void StorageEngine::Stop() {
  state_->StopReadingAhead();
  writer_->Stop();
}

}  // namespace seshat
