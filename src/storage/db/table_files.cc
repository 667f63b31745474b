#include "db/table_files.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <span>
#include <utility>

#include "db/sliced_compaction.h"
#include "files/posix_file.h"
#include "files/rocks_status.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

constexpr std::uint64_t kFileBytes = std::uint64_t{64} << 20;
constexpr std::uint64_t kWrittenAtATime = std::uint64_t{256} << 10;
constexpr std::string_view kPendingPrefix = "pending-";

// No name is used twice: an old one may still be a link to a live table file.
std::string NewPendingPrefix() {
  static std::atomic<std::uint64_t> count{0};
  return fmt::format("{}{}-", kPendingPrefix, ++count);
}

rocksdb::Options WriterOptions(const Database& database) {
  rocksdb::Options options(database.options().db(), database.options().ForKind(FamilyKind::kKv));
  options.listeners.clear();  // a full disk here does not stop the node
  // Gigabytes come in while the log goes on being synced on the same disk: never let more than two
  // of these wait there before such a sync.
  options.bytes_per_sync = kWrittenAtATime;
  options.strict_bytes_per_sync = true;
  return options;
}

// Where a file with deletions must end, descending. Usually nowhere: it has the family's last row,
// so it enters above the previous version of that, and a compaction can cut it into slices.
// Directly above a large last level, it could only be compacted with all of that level at once.
std::vector<std::string> RequiredCuts(rocksdb::DB& rocks, const Family& family) {
  rocksdb::ColumnFamilyMetaData tables;
  rocks.GetColumnFamilyMetaData(family.handle(), &tables);
  std::uint64_t base_level = 0;
  rocks.GetIntProperty(family.handle(), rocksdb::DB::Properties::kBaseLevel, &base_level);
  const std::size_t last = tables.levels.size() - 1;
  const std::vector<rocksdb::SstFileMetaData>& last_level = tables.levels[last].files;
  if (base_level >= last || last_level.empty()) return {};
  for (const rocksdb::LevelMetaData& level : std::span(tables.levels).first(last)) {
    for (const rocksdb::SstFileMetaData& file : level.files) {
      if (file.largestkey >= last_level.back().smallestkey) return {};
    }
  }
  std::vector<std::string> starts = SliceStarts(last_level);
  std::ranges::reverse(starts);
  return starts;
}

}  // namespace

TableFiles::TableFiles(Database& database, const std::filesystem::path& folder,
                       const std::string& prefix)
    : database_(database),
      path_prefix_(folder / prefix),
      writer_(rocksdb::EnvOptions(WriterOptions(database)), WriterOptions(database)) {}

TableFiles::TableFiles(Database& database, const std::filesystem::path& folder)
    : TableFiles(database, folder, "") {}

TableFiles::TableFiles(Database& database, const Family& family)
    : TableFiles(database, database.path(), NewPendingPrefix()) {
  unsliced_ = &family;
}

Status TableFiles::RemoveLeftovers(const std::filesystem::path& rocksdb_dir) {
  SESHAT_TRY_ASSIGN(const std::vector<std::string> names, ListFolder(rocksdb_dir));
  for (const std::string& name : names) {
    if (name.starts_with(kPendingPrefix)) SESHAT_TRY(RemoveFile(rocksdb_dir / name));
  }
  return {};
}

Status TableFiles::Add(std::string_view key, std::optional<std::string_view> value) {
  if (!value && unsliced_ != nullptr) {
    slice_starts_ = RequiredCuts(database_.rocks(), *std::exchange(unsliced_, nullptr));
  }
  for (; !slice_starts_.empty() && slice_starts_.back() <= key; slice_starts_.pop_back()) {
    SESHAT_TRY(Finish());
  }
  if (!file_is_open_) {
    files_.push_back(fmt::format("{}{:06}.sst", path_prefix_, files_.size() + 1));
    const rocksdb::Status opened = writer_.Open(files_.back());
    if (!opened.ok()) return std::unexpected(ErrorFrom(opened, "cannot create " + files_.back()));
    file_is_open_ = true;
  }
  const rocksdb::Status added = value ? writer_.Put(key, *value) : writer_.Delete(key);
  if (!added.ok()) return std::unexpected(ErrorFrom(added, "cannot write " + files_.back()));
  return writer_.FileSize() < kFileBytes ? Status() : Finish();
}

Status TableFiles::Finish() {
  if (!std::exchange(file_is_open_, false)) return {};
  const rocksdb::Status closed = writer_.Finish();
  if (!closed.ok()) return std::unexpected(ErrorFrom(closed, "cannot finish " + files_.back()));
  return {};
}

Status TableFiles::IngestInto(const Family& family, bool is_in_use) {
  if (files_.empty()) return {};
  rocksdb::IngestExternalFileOptions options;
  options.move_files = true;
  options.snapshot_consistency = is_in_use;
  options.allow_blocking_flush = false;  // it would hold up the writes of all families
  options.write_global_seqno = false;    // the manifest has it, and the files stay as synced
  const rocksdb::Status ingested = database_.ingestion_gate().Ingest(family.handle()->GetID(), [&] {
    return database_.rocks().IngestExternalFile(family.handle(), files_, options);
  });
  if (ingested.ok()) return {};
  // RocksDB reports a dropped family in either way, depending on when it notices.
  const bool is_refused = ingested.IsColumnFamilyDropped() || ingested.IsInvalidArgument();
  if (is_refused && family.rows().is_abandoned()) {
    for (const std::string& file : files_) SESHAT_TRY(RemoveFile(file));
    return MakeError(ErrorCode::kCancelled, "the column family was dropped");
  }
  return std::unexpected(ErrorFrom(ingested, "cannot take in " + files_.front()));
}

}  // namespace seshat
