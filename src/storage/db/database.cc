#include "db/database.h"

#include <fmt/core.h>
#include <rocksdb/perf_level.h>
#include <rocksdb/write_buffer_manager.h>

#include <algorithm>
#include <map>
#include <optional>
#include <system_error>
#include <utility>

#include "files/rocks_status.h"
#include "recovery/wal_record.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/v1/storage.pb.h"

namespace seshat {
namespace {

constexpr std::string_view kMapPrefix = "family:";
constexpr std::uint32_t kMapVersion = 1;

std::string MapRowKey(GroupId group, FamilyKind kind) {
  return fmt::format("{}{}", kMapPrefix, FamilyName({.group = group, .kind = kind}));
}

Result<std::uint64_t> DecodeMapRow(std::string_view path, std::string_view name,
                                   const rocksdb::Slice& value) {
  v1::FamilyMapping row;
  if (!row.ParseFromArray(value.data(), static_cast<int>(value.size())) || row.version() == 0) {
    return MakeError(ErrorCode::kCorruption,
                     fmt::format("{}: the row {}{} does not decode", path, kMapPrefix, name));
  }
  if (row.version() > kMapVersion) {
    return MakeError(ErrorCode::kCorruption,
                     fmt::format("{}: the row {}{} has version {}, newer than {}, the newest that "
                                 "this version of Seshat reads; start the newer version",
                                 path, kMapPrefix, name, row.version(), kMapVersion));
  }
  return row.generation();
}

RowBytes RowLimitsOf(const StorageMemory& memory) {
  return {.clean = memory.row_cache_bytes,
          .dirty = memory.write_buffer_bytes - MemtableBytesOf(memory)};
}

}  // namespace

std::unexpected<Error> UnknownGroup(GroupId group) {
  return MakeError(ErrorCode::kNotFound, fmt::format("no group {} here", group.value()));
}

Result<std::map<std::string, std::uint64_t>> ReadFamilyMap(
    rocksdb::DB& rocks, rocksdb::ColumnFamilyHandle* default_family) {
  std::map<std::string, std::uint64_t> map;
  const std::unique_ptr<rocksdb::Iterator> rows(
      rocks.NewIterator(IterationOptions(), default_family));
  for (rows->Seek(kMapPrefix); rows->Valid() && rows->key().starts_with(kMapPrefix); rows->Next()) {
    const std::string name = rows->key().ToString().substr(kMapPrefix.size());
    SESHAT_TRY_ASSIGN(std::uint64_t generation, DecodeMapRow(rocks.GetName(), name, rows->value()));
    map.emplace(name, generation);
  }
  if (!rows->status().ok()) {
    return std::unexpected(
        ErrorFrom(rows->status(), rocks.GetName() + ": cannot read the family map"));
  }
  return map;
}

Database::Database(const StorageOptions& options, std::filesystem::path rocksdb_dir,
                   StopSwitch& stop)
    : path_(std::move(rocksdb_dir)),
      stop_(stop),
      options_(options),
      row_memory_(std::make_shared<RowMemory>(RowLimitsOf(options.memory))),
      compaction_delay_(std::make_shared<CompactionDelay>(options.compaction_delay_max)) {
  options_.db().listeners.push_back(MakeBackgroundErrorListener(stop));
  options_.db().listeners.push_back(IngestionGate::MakeListener(ingestion_gate_));
  options_.db().listeners.push_back(CompactionDelay::MakeListener(compaction_delay_));
}

Database::~Database() {
  compaction_delay_->End();
  for (rocksdb::ColumnFamilyHandle* handle : opened_) {
    db_->DestroyColumnFamilyHandle(handle).PermitUncheckedError();
  }
}

Result<std::unique_ptr<Database>> Database::Open(const StorageOptions& options,
                                                 const std::filesystem::path& rocksdb_dir,
                                                 std::optional<std::uint64_t> wal_end,
                                                 StopSwitch& stop, OpenReport& report) {
  std::unique_ptr<Database> database(new Database(options, rocksdb_dir, stop));
  SESHAT_TRY(database->OpenFamilies());
  // RocksDB keeps an old log file that holds only marks, and table files may have later sequence
  // numbers. The first new record must follow that file, or the next check would find a gap.
  if (wal_end && *wal_end < database->logged_end_) database->logged_end_ = *wal_end;
  SESHAT_TRY(database->ReadMap(report));
  return database;
}

Status Database::OpenFamilies() {
  std::vector<std::string> names{rocksdb::kDefaultColumnFamilyName};
  std::error_code missing;
  if (std::filesystem::exists(path_ / "CURRENT", missing)) {
    names.clear();
    const rocksdb::Status listed =
        rocksdb::DB::ListColumnFamilies(options_.db(), path_.string(), &names);
    if (!listed.ok()) {
      return std::unexpected(ErrorFrom(listed, "cannot open " + path_.string()));
    }
  }
  std::vector<rocksdb::ColumnFamilyDescriptor> families;
  for (const std::string& name : names) {
    // A generation's options are those of its logical name.
    const std::optional<FamilyRole> role = RoleOfPhysicalFamily(name);
    families.emplace_back(name, role ? options_.ForKind(role->kind) : options_.ForDefault());
  }
  rocksdb::DB* db = nullptr;
  const rocksdb::Status status =
      rocksdb::DB::Open(options_.db(), path_.string(), families, &opened_, &db);
  if (!status.ok()) {
    opened_.clear();
    return std::unexpected(ErrorFrom(status, "cannot open " + path_.string()));
  }
  db_ = std::shared_ptr<rocksdb::DB>(
      db, [env = options_.env()](rocksdb::DB* opened) { delete opened; });
  std::string identity;
  const rocksdb::Status known = db_->GetDbIdentity(identity);
  if (!known.ok()) return std::unexpected(ErrorFrom(known, "cannot read the identity"));
  mark_key_ = MarkKeyOf(identity);
  logged_end_ = db_->GetLatestSequenceNumber() + 1;
  synced_end_ = 1;
  return {};
}

Status Database::ReadMap(OpenReport& report) {
  std::map<std::string, rocksdb::ColumnFamilyHandle*> by_name;
  for (rocksdb::ColumnFamilyHandle* handle : std::exchange(opened_, {})) {
    if (handle->GetName() == rocksdb::kDefaultColumnFamilyName) {
      default_ = Wrap(FamilyKind::kState, handle, 0);
    } else {
      by_name.emplace(handle->GetName(), handle);
    }
  }
  std::map<GroupId, GroupFamilies> groups;
  Result<std::map<std::string, std::uint64_t>> map = ReadFamilyMap(*db_, default_family());
  Status result;
  if (!map) result = std::unexpected(map.error());
  for (const auto& [name, generation] : result ? *map : std::map<std::string, std::uint64_t>()) {
    const std::optional<FamilyRole> role = ParseFamilyName(name);
    const auto found = by_name.find(PhysicalFamilyName(name, generation));
    if (!role || found == by_name.end()) {
      result = MakeError(
          ErrorCode::kCorruption,
          fmt::format("{}: the row {}{} names a family that {}", path_.string(), kMapPrefix, name,
                      role ? "does not exist" : "this version does not know"));
      break;
    }
    GroupFamilies& group = groups[role->group];
    group.group = role->group;
    group.families[static_cast<std::size_t>(role->kind)] =
        Wrap(role->kind, found->second, generation);
    by_name.erase(found);
  }
  for (auto& [name, handle] : by_name) {
    if (result) {
      const rocksdb::Status dropped = db_->DropColumnFamily(handle);
      if (!dropped.ok()) result = std::unexpected(ErrorFrom(dropped, "cannot drop " + name));
      report.dropped_families.push_back(name);
    }
    db_->DestroyColumnFamilyHandle(handle).PermitUncheckedError();
  }
  const MutexLock lock(mutex_);
  for (auto& [id, group] : groups) {
    if (result && std::ranges::find(group.families, nullptr) != group.families.end()) {
      result = MakeError(ErrorCode::kCorruption,
                         fmt::format("{}: the map does not name all families of group {}",
                                     path_.string(), id.value()));
    }
    groups_.push_back(std::make_shared<const GroupFamilies>(std::move(group)));
  }
  return result;
}

std::vector<GroupId> Database::Groups() const {
  const MutexLock lock(mutex_);
  std::vector<GroupId> ids;
  for (const auto& group : groups_) ids.push_back(group->group);
  return ids;
}

std::shared_ptr<const GroupFamilies> Database::Find(GroupId group) const {
  const auto id = [](const std::shared_ptr<const GroupFamilies>& g) { return g->group; };
  const MutexLock lock(mutex_);
  const auto found = std::ranges::lower_bound(groups_, group, {}, id);
  if (found == groups_.end() || (*found)->group != group) return nullptr;
  return *found;
}

Result<std::shared_ptr<const Family>> Database::MakeFamily(FamilyRole role,
                                                           std::uint64_t generation) {
  const std::string name = PhysicalFamilyName(FamilyName(role), generation);
  rocksdb::ColumnFamilyHandle* handle = nullptr;
  const rocksdb::Status status =
      db_->CreateColumnFamily(options_.ForKind(role.kind), name, &handle);
  if (!status.ok()) {
    const Error error = ErrorFrom(status, "cannot create the column family " + name);
    stop_.Stop(error);
    return std::unexpected(error);
  }
  return Wrap(role.kind, handle, generation);
}

std::shared_ptr<const Family> Database::Wrap(FamilyKind kind, rocksdb::ColumnFamilyHandle* handle,
                                             std::uint64_t generation) const {
  return std::make_shared<Family>(db_, handle, generation, stop_,
                                  kind == FamilyKind::kKv ? row_memory_ : nullptr);
}

Result<std::shared_ptr<const GroupFamilies>> Database::MakeGroup(GroupId group) {
  if (Find(group) != nullptr) {
    return MakeError(ErrorCode::kFailedPrecondition,
                     fmt::format("group {} exists already", group.value()));
  }
  auto families = std::make_shared<GroupFamilies>();
  families->group = group;
  for (const FamilyKind kind : kFamilyKinds) {
    SESHAT_TRY_ASSIGN(families->families[static_cast<std::size_t>(kind)],
                      MakeFamily({.group = group, .kind = kind}, 0));
  }
  return families;
}

Result<std::shared_ptr<const Family>> Database::MakeNextGeneration(FamilyRole role) {
  const std::shared_ptr<const GroupFamilies> current = Find(role.group);
  SESHAT_CHECK(current != nullptr);
  std::uint64_t generation = 0;
  {
    const MutexLock lock(mutex_);
    // Several may be made before one of them becomes the current one.
    std::uint64_t& highest = highest_generations_[FamilyName(role)];
    highest = std::max(highest, current->family(role.kind)->generation()) + 1;
    generation = highest;
  }
  return MakeFamily(role, generation);
}

std::shared_ptr<const GroupFamilies> Database::WithFamily(const GroupFamilies& current,
                                                          FamilyKind kind,
                                                          std::shared_ptr<const Family> family) {
  auto families = std::make_shared<GroupFamilies>(current);
  families->families[static_cast<std::size_t>(kind)] = std::move(family);
  return families;
}

void Database::AddMapRow(const GroupFamilies& families, FamilyKind kind,
                         rocksdb::WriteBatch& batch) {
  v1::FamilyMapping row;
  row.set_version(kMapVersion);
  row.set_generation(families.family(kind)->generation());
  const std::string key = MapRowKey(families.group, kind);
  SESHAT_CHECK(batch.Put(default_family(), key, row.SerializeAsString()).ok());
}

void Database::Publish(std::shared_ptr<const GroupFamilies> families) {
  const auto id = [](const std::shared_ptr<const GroupFamilies>& g) { return g->group; };
  std::shared_ptr<const GroupFamilies> replaced;  // freed outside the lock
  const MutexLock lock(mutex_);
  const auto place = std::ranges::lower_bound(groups_, families->group, {}, id);
  if (place != groups_.end() && (*place)->group == families->group) {
    replaced = std::exchange(*place, std::move(families));
  } else {
    groups_.insert(place, std::move(families));
  }
}

bool Database::DropGroup(const GroupFamilies& families, rocksdb::WriteBatch& batch) {
  for (const FamilyKind kind : kFamilyKinds) {
    SESHAT_CHECK(batch.Delete(default_family(), MapRowKey(families.group, kind)).ok());
  }
  const MutexLock changes(family_changes_);
  // After a crash from here on, the next start drops the families: no row names them.
  if (!Write(batch, "cannot drop a group") || !Sync()) return false;
  {
    const MutexLock lock(mutex_);
    std::erase_if(groups_, [&](const auto& each) { return each->group == families.group; });
  }
  for (const std::shared_ptr<const Family>& family : families.families) Drop(*family);
  return !stop_.stopped();
}

void Database::SetMemory(const StorageMemory& memory) {
  options_.SetMemory(memory);
  row_memory_->SetLimits(RowLimitsOf(memory));
  const rocksdb::WriteBufferManager& buffers = *options_.db().write_buffer_manager;
  for (const GroupId id : Groups()) {
    const std::shared_ptr<const GroupFamilies> group = Find(id);
    if (group == nullptr) continue;  // dropped meanwhile
    group->family(FamilyKind::kKv)->rows().MakeRoom();
    for (const std::shared_ptr<const Family>& family : group->families) {
      // RocksDB would only look at the next write, and there may be none.
      if (buffers.memory_usage() > buffers.buffer_size()) Flush(*family, false);
    }
  }
}

void Database::AgeRowCaches() {
  const std::vector<GroupId> groups = Groups();
  const bool has_one_shard = groups.size() <= 2;
  if (has_one_shard || !row_memory_->IsNearlyFull()) return;
  for (const GroupId id : groups) {
    if (const auto group = Find(id)) group->family(FamilyKind::kKv)->rows().Age();
  }
}

void Database::Drop(const Family& family) {
  if (family.has_rows()) family.rows().Abandon();
  const rocksdb::Status status = db_->DropColumnFamily(family.handle());
  if (!status.ok()) stop_.Stop(ErrorFrom(status, "cannot drop a column family"));
}

bool Database::Write(rocksdb::WriteBatch& batch, std::string_view what,
                     const rocksdb::WriteOptions& options) {
  // One at a time: the marks are in the order of the log, and RocksDB gives each write a record.
  const MutexLock lock(log_mutex_);
  marked_end_ = synced_end_;
  marked_manifest_ = options_.synced_manifest();
  SESHAT_CHECK(
      batch.PutLogData(EncodeMark(marked_end_ - 1, marked_manifest_, logged_end_, mark_key_)).ok());
  if (stop_.stopped()) return false;
  rocksdb::SetPerfLevel(rocksdb::PerfLevel::kDisable);  // else it counts each key compared
  if (const rocksdb::Status status = db_->Write(options, &batch); !status.ok()) {
    stop_.Stop(ErrorFrom(status, what));
    return false;
  }
  const std::uint64_t end = EndOf(batch);
  SESHAT_CHECK_MSG(end >= logged_end_, "RocksDB did not number the batch");
  logged_end_ = end;
  return true;
}

void Database::Flush(const Family& family, bool waits) {
  rocksdb::FlushOptions options;
  options.wait = waits;
  options.allow_write_stall = true;  // or else it waits until there is no danger of one
  const rocksdb::Status begun = db_->Flush(options, family.handle());
  if (begun.ok() || begun.IsColumnFamilyDropped()) return;
  stop_.Stop(ErrorFrom(begun, "cannot flush " + family.handle()->GetName()));
}

bool Database::Sync() {
  if (stop_.stopped()) return false;
  // Everything up to here is in the log already; what others write during the sync may not be.
  const std::uint64_t covered = logged_end_;
  const rocksdb::Status status = db_->SyncWAL();
  if (!status.ok()) {
    stop_.Stop(ErrorFrom(status, "cannot sync the write-ahead log"));
    return false;
  }
  std::uint64_t seen = synced_end_;
  while (seen < covered && !synced_end_.compare_exchange_weak(seen, covered)) {
  }
  // A background error may have stopped the node meanwhile: then this sync counts for nothing.
  return !stop_.stopped();
}

bool Database::IsMarkDue() {
  const MutexLock lock(log_mutex_);
  return synced_end_ > marked_end_ || options_.synced_manifest() > marked_manifest_;
}

std::unexpected<Error> Database::ReadFailed(const rocksdb::Status& status, std::string_view what) {
  // Not every error of RocksDB names a file: the folder at least.
  Error error = ErrorFrom(status, fmt::format("{}: {}", db_->GetName(), what));
  stop_.Stop(error);
  return std::unexpected(std::move(error));
}

Result<std::optional<std::string>> Database::ReadRow(rocksdb::ColumnFamilyHandle* family,
                                                     std::string_view key) {
  std::string value;
  const rocksdb::Status status = db_->Get(rocksdb::ReadOptions(), family, key, &value);
  if (status.IsNotFound()) return std::nullopt;
  if (!status.ok()) return ReadFailed(status, fmt::format("cannot read the row {}", key));
  return value;
}

}  // namespace seshat
