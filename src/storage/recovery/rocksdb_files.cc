#include "recovery/rocksdb_files.h"

#include <fmt/core.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <string>
#include <system_error>
#include <utility>

#include "files/posix_file.h"
#include "recovery/wal_record.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kIdentityBytesMax = 4096;
constexpr std::string_view kManifestPrefix = "MANIFEST-";

std::optional<std::uint64_t> ParseNumber(std::string_view text) {
  std::uint64_t number = 0;
  const auto [rest, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || rest != text.data() + text.size()) return std::nullopt;
  return number;
}

namespace fs = std::filesystem;

constexpr std::size_t kTornTailsKept = 2;

Status ForgetOldTornTails(const fs::path& torn_dir) {
  std::vector<fs::path> kept;
  std::error_code failure;
  for (fs::directory_iterator it(torn_dir, failure), end; !failure && it != end;
       it.increment(failure)) {
    kept.push_back(it->path());
  }
  std::ranges::sort(kept);
  while (!failure && kept.size() > kTornTailsKept) {
    fs::remove_all(kept.front(), failure);
    kept.erase(kept.begin());
  }
  if (failure) {
    return MakeError(ErrorCode::kIo,
                     fmt::format("cannot clean up {}: {}", torn_dir.string(), failure.message()));
  }
  return {};
}

struct KeptAside {
  fs::path folder;
  std::uint64_t bytes = 0;
};

// Copies the files to a new folder in `torn_dir`, each without the zeros that it ends in.
Result<KeptAside> KeepAside(const std::vector<fs::path>& files, const fs::path& torn_dir) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const auto now_ms = std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
  KeptAside kept{.folder = torn_dir / fmt::format("{:015}", now_ms), .bytes = 0};
  SESHAT_TRY(MakeFolder(kept.folder));
  for (const fs::path& file : files) {
    SESHAT_TRY_ASSIGN(std::uint64_t bytes, BytesBeforeZeros(file));
    SESHAT_TRY(CopyFileSynced(file, kept.folder / file.filename(), bytes));
    kept.bytes += bytes;
  }
  SESHAT_TRY(SyncFolder(kept.folder));
  return kept;
}

}  // namespace

Result<std::vector<NumberedFile>> ListNumberedFiles(const fs::path& rocksdb_dir,
                                                    std::string_view extension) {
  std::vector<NumberedFile> files;
  SESHAT_TRY_ASSIGN(const std::vector<std::string> names, ListFolder(rocksdb_dir));
  for (const std::string& name : names) {
    const fs::path path = rocksdb_dir / name;
    const std::optional<std::uint64_t> number = ParseNumber(path.stem().string());
    if (number && path.extension() == extension) files.push_back({.number = *number, .path = path});
  }
  std::ranges::sort(files, {}, &NumberedFile::number);
  return files;
}

std::optional<std::uint64_t> ManifestNumber(const fs::path& path) {
  const std::string name = path.filename();
  if (!name.starts_with(kManifestPrefix)) return std::nullopt;
  return ParseNumber(std::string_view(name).substr(kManifestPrefix.size()));
}

Result<std::uint64_t> ReadMarkKey(const fs::path& rocksdb_dir) {
  const fs::path path = rocksdb_dir / "IDENTITY";
  SESHAT_TRY_ASSIGN(std::optional<std::string> identity, ReadSmallFile(path, kIdentityBytesMax));
  if (!identity) {
    return MakeError(ErrorCode::kCorruption,
                     fmt::format("{} is missing: without it the write-ahead log cannot be checked",
                                 path.string()));
  }
  return MarkKeyOf(identity->substr(0, identity->find('\n')));
}

Result<TornTail> DescribeTornTail(const std::vector<fs::path>& files, std::uint64_t offset,
                                  std::string damage) {
  SESHAT_CHECK(!files.empty());
  std::uint64_t bytes = 0;
  for (const fs::path& file : files) {
    SESHAT_TRY_ASSIGN(std::uint64_t size, BytesBeforeZeros(file));
    bytes += size;
  }
  return TornTail{.file = files.front(),
                  .offset = offset,
                  .bytes_dropped = bytes - std::min(bytes, offset),
                  .kept_aside = {},
                  .damage = std::move(damage)};
}

Result<TornTail> CutOffTornTail(const std::vector<fs::path>& files, std::uint64_t offset,
                                std::string damage, const fs::path& torn_dir) {
  SESHAT_CHECK(!files.empty());
  const fs::path& damaged = files.front();
  SESHAT_TRY_ASSIGN(KeptAside kept, KeepAside(files, torn_dir));
  // From the end, so that a crash in between leaves a log without holes.
  for (std::size_t i = files.size(); --i > 0;) SESHAT_TRY(RemoveFile(files[i]));
  SESHAT_TRY(TruncateFileSynced(damaged, offset));
  SESHAT_TRY(SyncFolder(damaged.parent_path()));
  SESHAT_TRY(ForgetOldTornTails(torn_dir));
  return TornTail{.file = damaged,
                  .offset = offset,
                  .bytes_dropped = kept.bytes - std::min(kept.bytes, offset),
                  .kept_aside = kept.folder,
                  .damage = std::move(damage)};
}

}  // namespace seshat
