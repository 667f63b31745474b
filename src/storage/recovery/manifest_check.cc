// Compiled without RTTI: see wal_record.cc.
#include "recovery/manifest_check.h"

#include <fmt/core.h>
#include <rocksdb/db.h>
#include <rocksdb/wal_filter.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "files/posix_file.h"
#include "files/rocks_status.h"
#include "recovery/rocksdb_files.h"
#include "recovery/wal_reader.h"
#include "recovery/wal_record.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kCurrentBytesMax = 4096;

// Empty when there is no database, and when CURRENT makes no sense: that is RocksDB's to say.
Result<std::optional<fs::path>> CurrentManifest(const fs::path& rocksdb_dir) {
  SESHAT_TRY_ASSIGN(std::optional<std::string> current,
                    ReadSmallFile(rocksdb_dir / "CURRENT", kCurrentBytesMax));
  if (!current) return std::nullopt;
  fs::path path = rocksdb_dir / current->substr(0, current->find('\n'));
  std::error_code missing;
  if (!ManifestNumber(path) || !fs::exists(path, missing)) return std::nullopt;
  return path;
}

// A manifest has the format of a log file.
Result<std::optional<WalItem>> FirstDamage(const fs::path& manifest) {
  SESHAT_TRY_ASSIGN(WalReader reader, WalReader::Open(manifest));
  for (;;) {
    SESHAT_TRY_ASSIGN(std::optional<WalItem> item, reader.Next());
    if (!item || !item->damage.empty()) return item;
  }
}

// How far the manifest with that number had been synced, by any mark in any log file.
Result<std::uint64_t> SyncedBytes(const fs::path& rocksdb_dir, std::uint64_t manifest_number) {
  SESHAT_TRY_ASSIGN(const std::uint64_t mark_key, ReadMarkKey(rocksdb_dir));
  SESHAT_TRY_ASSIGN(std::vector<NumberedFile> logs, ListNumberedFiles(rocksdb_dir, ".log"));
  std::uint64_t bytes = 0;
  for (const NumberedFile& log : logs) {
    SESHAT_TRY_ASSIGN(WalReader reader, WalReader::Open(log.path));
    for (;;) {
      SESHAT_TRY_ASSIGN(std::optional<WalItem> item, reader.Next());
      if (!item) break;
      Result<WalRecord> record = ParseWalRecord(std::move(item->payload), mark_key);
      if (!record || record->synced_manifest.number != manifest_number) continue;
      bytes = std::max(bytes, record->synced_manifest.bytes);
    }
  }
  return bytes;
}

// The manifest, when it has a damaged tail that nobody had synced.
struct TornManifest {
  fs::path path;
  WalItem damage;
};

// Reads only. Errors: as CheckManifest.
Result<std::optional<TornManifest>> JudgeManifest(const fs::path& rocksdb_dir) {
  SESHAT_TRY_ASSIGN(std::optional<fs::path> manifest, CurrentManifest(rocksdb_dir));
  if (!manifest) return std::nullopt;
  SESHAT_TRY_ASSIGN(std::optional<WalItem> damage, FirstDamage(*manifest));
  if (!damage) return std::nullopt;
  SESHAT_TRY_ASSIGN(std::uint64_t synced, SyncedBytes(rocksdb_dir, *ManifestNumber(*manifest)));
  if (damage->offset < synced) {
    return MakeError(
        ErrorCode::kCorruption,
        fmt::format("{} is damaged at offset {} ({}) and had been synced up to offset {}: without "
                    "it the database cannot be read, so this node does not start; restore the "
                    "data directory, or replace the node",
                    manifest->string(), damage->offset, damage->damage, synced));
  }
  return TornManifest{.path = *std::move(manifest), .damage = *std::move(damage)};
}

// Ends the replay at the first record.
// Threads: immutable.
class ReplayNothing : public rocksdb::WalFilter {
 public:
  WalProcessingOption LogRecordFound(unsigned long long /*log_number*/,
                                     const std::string& /*log_file_name*/,
                                     const rocksdb::WriteBatch& /*batch*/,
                                     rocksdb::WriteBatch* /*new_batch*/,
                                     bool* /*batch_changed*/) override {
    return WalProcessingOption::kStopReplay;
  }
  const char* Name() const override { return "SeshatReplayNothing"; }
};

}  // namespace

Result<ManifestFacts> ProbeManifest(const std::filesystem::path& rocksdb_dir) {
  const std::string context = fmt::format("cannot read the manifest of {}", rocksdb_dir.string());
  ReplayNothing filter;
  rocksdb::DBOptions options;
  options.max_open_files = 16;  // table files are not needed
  options.max_file_opening_threads = 1;
  options.wal_filter = &filter;
  // The files behind the first record are not looked at; damage in that one is not judged here.
  options.wal_recovery_mode = rocksdb::WALRecoveryMode::kSkipAnyCorruptedRecords;

  std::vector<std::string> names;
  rocksdb::Status status = rocksdb::DB::ListColumnFamilies(options, rocksdb_dir.string(), &names);
  if (!status.ok()) return std::unexpected(ErrorFrom(status, context));
  std::vector<rocksdb::ColumnFamilyDescriptor> families;
  for (const std::string& name : names) families.emplace_back(name, rocksdb::ColumnFamilyOptions());
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  rocksdb::DB* opened = nullptr;
  status = rocksdb::DB::OpenForReadOnly(options, rocksdb_dir.string(), families, &handles, &opened);
  if (!status.ok()) return std::unexpected(ErrorFrom(status, context));
  const std::unique_ptr<rocksdb::DB> db(opened);

  ManifestFacts facts;
  const bool known =
      db->GetIntProperty(rocksdb::DB::Properties::kMinLogNumberToKeep, &facts.first_live_wal);
  facts.last_sequence = db->GetLatestSequenceNumber();
  for (rocksdb::ColumnFamilyHandle* handle : handles) db->DestroyColumnFamilyHandle(handle);
  if (!known) return MakeError(ErrorCode::kIo, context + ": the first live log is not known");
  return facts;
}

Result<std::optional<TornTail>> CheckManifest(const fs::path& rocksdb_dir,
                                              const fs::path& torn_dir) {
  SESHAT_TRY_ASSIGN(std::optional<TornManifest> judged, JudgeManifest(rocksdb_dir));
  if (!judged) return std::nullopt;
  WalItem& damage = judged->damage;
  return CutOffTornTail({judged->path}, damage.offset, std::move(damage.damage), torn_dir);
}

Result<std::optional<TornTail>> FindTornManifest(const fs::path& rocksdb_dir) {
  SESHAT_TRY_ASSIGN(std::optional<TornManifest> judged, JudgeManifest(rocksdb_dir));
  if (!judged) return std::nullopt;
  WalItem& damage = judged->damage;
  return DescribeTornTail({judged->path}, damage.offset, std::move(damage.damage));
}

}  // namespace seshat
