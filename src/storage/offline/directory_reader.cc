#include "seshat/storage/directory_reader.h"

#include <fmt/core.h>
#include <rocksdb/metadata.h>

#include <algorithm>
#include <optional>
#include <system_error>
#include <utility>

#include "db/family_layout.h"
#include "db/family_view.h"
#include "db/read_only_database.h"
#include "db/rocks_options.h"
#include "files/bounded_file.h"
#include "files/directory_lock.h"
#include "files/posix_file.h"
#include "files/rocks_status.h"
#include "recovery/manifest_check.h"
#include "recovery/wal_check.h"
#include "seshat/base/try.h"
#include "stores/rocks_snapshot.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kBlockCacheBytes = std::size_t{64} << 20;

bool Exists(const fs::path& path) {
  std::error_code unknown;
  return fs::exists(path, unknown);
}

StorageOptions OptionsFor(const fs::path& data_dir) {
  StorageOptions options;
  options.data_dir = data_dir;
  options.memory.block_cache_bytes = kBlockCacheBytes;
  return options;
}

void Note(const Result<std::optional<TornTail>>& torn, DirectoryFindings& findings) {
  if (!torn) {
    findings.damage.push_back(torn.error().message());
  } else if (torn->has_value()) {
    const TornTail& tail = **torn;
    findings.notes.push_back(fmt::format(
        "{} is torn from offset {} on, {} bytes that had never been synced ({}): the next start "
        "cuts them off",
        tail.file.string(), tail.offset, tail.bytes_dropped, tail.damage));
  }
}

std::string NameOfFamily(const ReadOnlyDatabase& database, GroupId group, FamilyKind kind) {
  return fmt::format("{}, family {}", database.rocks().GetName(),
                     database.handle(group, kind)->GetName());
}

Result<std::optional<std::string>> ReadStateRow(const ReadOnlyDatabase& database, GroupId group,
                                                std::string_view key) {
  std::string value;
  const rocksdb::Status status = database.rocks().Get(
      rocksdb::ReadOptions(), database.handle(group, FamilyKind::kState), key, &value);
  if (status.IsNotFound()) return std::nullopt;
  if (status.ok()) return value;
  return std::unexpected(ErrorFrom(
      status, fmt::format("{}, row {}", NameOfFamily(database, group, FamilyKind::kState), key)));
}

Result<LogIndex> ReadLogEnd(const ReadOnlyDatabase& database, GroupId group, LogIndex first) {
  const std::unique_ptr<rocksdb::Iterator> it(
      database.rocks().NewIterator(IterationOptions(), database.handle(group, FamilyKind::kLog)));
  it->SeekToLast();
  const std::string family = NameOfFamily(database, group, FamilyKind::kLog);
  if (!it->status().ok()) return std::unexpected(ErrorFrom(it->status(), family));
  const LogIndex empty(first.value() - 1);
  if (!it->Valid()) return empty;
  const std::optional<LogIndex> last = LogKey::Parse(it->key().ToStringView());
  if (!last) {
    return MakeError(ErrorCode::kCorruption, family + ": its last key is no log record's");
  }
  return std::max(*last, empty);
}

}  // namespace

DirectoryReader::DirectoryReader(const fs::path& data_dir, DirectoryLock lock)
    : rocksdb_dir_(data_dir / "rocksdb"),
      snapshots_dir_(data_dir / "snapshots"),
      lock_(std::make_unique<DirectoryLock>(std::move(lock))),
      options_(std::make_unique<RocksOptions>(OptionsFor(data_dir))) {}

DirectoryReader::~DirectoryReader() = default;

Result<std::unique_ptr<DirectoryReader>> DirectoryReader::Open(const fs::path& data_dir) {
  if (!Exists(data_dir / "IDENTITY") && !Exists(data_dir / "rocksdb")) {
    return MakeError(ErrorCode::kNotFound,
                     fmt::format("{} is not a node's data directory: it holds neither IDENTITY nor "
                                 "rocksdb",
                                 data_dir.string()));
  }
  SESHAT_TRY_ASSIGN(DirectoryLock lock, DirectoryLock::Share(data_dir));
  return std::unique_ptr<DirectoryReader>(new DirectoryReader(data_dir, std::move(lock)));
}

void DirectoryReader::CheckLogFiles(DirectoryFindings& findings) const {
  if (!Exists(rocksdb_dir_)) return;
  const Result<std::optional<TornTail>> manifest = FindTornManifest(rocksdb_dir_);
  Note(manifest, findings);
  // The check of the log asks the manifest, as a start does once it is whole.
  if (manifest && !manifest->has_value()) Note(FindTornWal(rocksdb_dir_), findings);
}

bool DirectoryReader::OpenDatabase(DirectoryFindings& findings) {
  if (!Exists(rocksdb_dir_ / "CURRENT")) return false;
  RocksOptions options = *options_;
  // RocksDB would stop at a tail that the next start cuts off.
  const Result<std::optional<TornTail>> torn = FindTornManifest(rocksdb_dir_);
  if (torn && torn->has_value()) {
    bounded_env_ = MakeBoundedEnv(options.db().env, (*torn)->file, (*torn)->offset);
    options.db().env = bounded_env_.get();
  }
  Result<std::unique_ptr<ReadOnlyDatabase>> opened =
      ReadOnlyDatabase::Open(options, rocksdb_dir_, ReadOnlyDatabase::Source::kNode);
  if (!opened) {
    findings.damage.push_back(opened.error().message());
    return false;
  }
  database_ = *std::move(opened);
  if (const Status found = database_->FindGroups(findings); !found) {
    findings.damage.push_back(found.error().message());
  }
  return true;
}

void DirectoryReader::CheckTables(DirectoryFindings& findings) const {
  if (database_ == nullptr) {
    if (Exists(rocksdb_dir_)) CheckTablesIn(*options_, rocksdb_dir_, findings);
    return;
  }
  std::vector<fs::path> tables;
  std::vector<rocksdb::LiveFileMetaData> live;
  database_->rocks().GetLiveFilesMetaData(&live);
  for (const rocksdb::LiveFileMetaData& file : live) {
    tables.push_back(fs::path(file.directory) / file.relative_filename);
  }
  std::ranges::sort(tables);
  for (const fs::path& table : tables) {
    const Status whole = CheckTable(*options_, table);
    if (!whole) findings.damage.push_back(whole.error().message());
  }
}

std::vector<GroupGenerations> DirectoryReader::Groups() const {
  std::vector<GroupGenerations> groups;
  if (database_ == nullptr) return groups;
  for (const auto& [group, families] : database_->groups()) {
    const auto generation = [&families](FamilyKind kind) {
      return families[static_cast<std::size_t>(kind)].generation;
    };
    groups.push_back({.group = group,
                      .log = generation(FamilyKind::kLog),
                      .state = generation(FamilyKind::kState),
                      .kv = generation(FamilyKind::kKv)});
  }
  return groups;
}

Result<LogContents> DirectoryReader::Load(GroupId group) const {
  LogContents contents;
  SESHAT_TRY_ASSIGN(contents.state_row, ReadStateRow(*database_, group, kStateRow));
  SESHAT_TRY_ASSIGN(contents.snapshot_row, ReadStateRow(*database_, group, kSnapshotRow));
  SESHAT_TRY_ASSIGN(const std::optional<std::string> row,
                    ReadStateRow(*database_, group, kLogStartRow));
  const std::string family = NameOfFamily(*database_, group, FamilyKind::kState);
  if (!row) return MakeError(ErrorCode::kCorruption, family + ": the row log_start is missing");
  const Result<LogIndex> first = DecodeLogStart(*row);
  if (!first) return MakeError(first.error().code(), family + ": " + first.error().message());
  contents.first_index = *first;
  SESHAT_TRY_ASSIGN(contents.last_index, ReadLogEnd(*database_, group, *first));
  return contents;
}

Status DirectoryReader::ScanLog(
    GroupId group, const std::function<void(LogIndex, std::string_view)>& visit) const {
  rocksdb::ReadOptions options = IterationOptions();
  options.fill_cache = false;
  const std::unique_ptr<rocksdb::Iterator> it(
      database_->rocks().NewIterator(options, database_->handle(group, FamilyKind::kLog)));
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    const std::optional<LogIndex> index = LogKey::Parse(it->key().ToStringView());
    if (!index) {
      return MakeError(ErrorCode::kCorruption, NameOfFamily(*database_, group, FamilyKind::kLog) +
                                                   ": a key is no log record's");
    }
    visit(*index, it->value().ToStringView());
  }
  if (it->status().ok()) return {};
  return std::unexpected(
      ErrorFrom(it->status(), NameOfFamily(*database_, group, FamilyKind::kLog)));
}

std::unique_ptr<StateView> DirectoryReader::View(GroupId group) const {
  return std::make_unique<FamilyView>(nullptr, database_->rocks(),
                                      database_->handle(group, FamilyKind::kKv));
}

std::vector<std::shared_ptr<const Snapshot>> DirectoryReader::Snapshots(
    DirectoryFindings& findings) const {
  std::vector<std::shared_ptr<const Snapshot>> snapshots;
  if (!Exists(snapshots_dir_)) return snapshots;  // of a release before them
  Result<std::vector<KeptFolder>> kept = ListKeptSnapshots(snapshots_dir_, findings.damage);
  if (!kept) {
    findings.damage.push_back(kept.error().message());
    return snapshots;
  }
  for (KeptFolder& folder : *kept) {
    snapshots.push_back(std::make_shared<RocksSnapshot>(
        *options_, nullptr,
        std::make_shared<SnapshotFolder>(std::move(folder.path), /*is_kept=*/true),
        std::move(folder.metadata)));
  }
  std::ranges::reverse(snapshots);
  return snapshots;
}

void DirectoryReader::CheckTablesOf(const Snapshot& snapshot, DirectoryFindings& findings) const {
  CheckTablesIn(*options_, snapshots_dir_ / snapshot.name(), findings);
}

}  // namespace seshat
