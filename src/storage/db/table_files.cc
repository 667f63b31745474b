#include "db/table_files.h"

#include <fmt/core.h>

#include <atomic>
#include <cstdint>
#include <utility>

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

}  // namespace

TableFiles::TableFiles(Database& database, const std::filesystem::path& folder,
                       const std::string& prefix)
    : database_(database),
      path_prefix_(folder / prefix),
      writer_(rocksdb::EnvOptions(WriterOptions(database)), WriterOptions(database)) {}

TableFiles::TableFiles(Database& database, const std::filesystem::path& folder)
    : TableFiles(database, folder, "") {}

TableFiles::TableFiles(Database& database)
    : TableFiles(database, database.path(), NewPendingPrefix()) {}

Status TableFiles::RemoveLeftovers(const std::filesystem::path& rocksdb_dir) {
  SESHAT_TRY_ASSIGN(const std::vector<std::string> names, ListFolder(rocksdb_dir));
  for (const std::string& name : names) {
    if (name.starts_with(kPendingPrefix)) SESHAT_TRY(RemoveFile(rocksdb_dir / name));
  }
  return {};
}

Status TableFiles::Add(std::string_view key, std::optional<std::string_view> value) {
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
