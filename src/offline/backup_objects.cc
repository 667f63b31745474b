#include "seshat/offline/backup_objects.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <fstream>
#include <future>
#include <map>
#include <sstream>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "seshat/base/byte_text.h"
#include "seshat/base/hmac.h"
#include "seshat/base/try.h"
#include "seshat/runtime/data_directory.h"
#include "seshat/storage/replace_file.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kBackupObjectPrefix = "backup.";
constexpr std::string_view kBackupIndexName = "backup.index";
constexpr std::string_view kBackupIndexFormat = "seshat-backup-1";
constexpr std::uint64_t kBackupPartBytes = 16 << 20;
// One connection to S3 is slower than a disk.
constexpr std::size_t kBackupPartsInFlight = 4;

struct BackupIndex {
  std::string id = {};  // random, so that no part of another backup fits
  std::string folder = {};
  std::map<std::string, std::uint64_t> file_bytes = {};

  std::uint64_t TotalBytes() const {
    std::uint64_t total = 0;
    for (const auto& [file, bytes] : file_bytes) total += bytes;
    return total;
  }
};

struct BackupFilePart {
  std::string object = {};
  std::uint64_t offset = 0;
  std::uint64_t bytes = 0;
};

std::string EncodeBackupIndex(const BackupIndex& index) {
  std::string text = fmt::format("{} {} {}\n", kBackupIndexFormat, index.id, index.folder);
  for (const auto& [file, bytes] : index.file_bytes) text += fmt::format("{} {}\n", file, bytes);
  return text;
}

Result<BackupIndex> ReadBackupIndex(ObjectStore& store) {
  Result<std::string> text = store.Get(kBackupIndexName);
  if (!text && text.error().code() == ErrorCode::kNotFound) {
    return std::unexpected(Error(text.error()).WithContext("the backup is incomplete"));
  }
  SESHAT_TRY(text);
  const auto is_file_name = [](const std::string& name) {
    return !name.empty() && !name.starts_with('.') && !name.contains('/');
  };
  std::istringstream words(*text);
  BackupIndex index;
  std::string format;
  words >> format >> index.id >> index.folder;
  for (std::string file; words >> file && is_file_name(file);) words >> index.file_bytes[file];
  if (is_file_name(index.id) && is_file_name(index.folder) && EncodeBackupIndex(index) == *text) {
    return index;
  }
  return MakeError(ErrorCode::kCorruption,
                   fmt::format("{}/{} is invalid, or needs a newer version of Seshat",
                               store.Location(), kBackupIndexName));
}

// Runs `transfer` for several parts of a file at a time, and `finish` on their content in order.
Status ForEachBackupPart(const BackupIndex& index, const std::string& file,
                         const std::function<Result<std::string>(const BackupFilePart&)>& transfer,
                         const std::function<Status(std::string_view)>& finish) {
  const std::uint64_t size = index.file_bytes.at(file);
  for (std::uint64_t offset = 0; offset < size;) {
    std::vector<std::future<Result<std::string>>> running;
    for (; offset < size && running.size() < kBackupPartsInFlight; offset += kBackupPartBytes) {
      const BackupFilePart part{
          fmt::format("{}{}.{}.{}", kBackupObjectPrefix, index.id, file, offset / kBackupPartBytes),
          offset, std::min(kBackupPartBytes, size - offset)};
      running.push_back(std::async(std::launch::async, transfer, part));
    }
    for (auto& part : running) {
      SESHAT_TRY_ASSIGN(const std::string content, part.get());
      SESHAT_TRY(finish(content));
    }
  }
  return {};
}

Status CheckFileOperation(const fs::path& path, const std::error_code& error) {
  if (!error) return {};
  return MakeError(ErrorCode::kIo, fmt::format("{}: {}", path.string(), error.message()));
}

Result<std::map<std::string, std::uint64_t>> FileSizesIn(const fs::path& folder) {
  std::map<std::string, std::uint64_t> sizes;
  std::error_code error;
  for (fs::directory_iterator it(folder, error), end; !error && it != end; it.increment(error)) {
    sizes[it->path().filename()] = it->file_size(error);
    SESHAT_TRY(CheckFileOperation(it->path(), error));
  }
  SESHAT_TRY(CheckFileOperation(folder, error));
  return sizes;
}

}  // namespace

Status UploadBackup(const fs::path& folder, ObjectStore& store, const TransferProgress& progress) {
  BackupIndex index{.id = ToHex(UnpredictableBytes(8)), .folder = folder.filename()};
  SESHAT_TRY_ASSIGN(index.file_bytes, FileSizesIn(folder));
  const std::uint64_t total = index.TotalBytes();
  std::uint64_t done = 0;
  for (const auto& [file, size] : index.file_bytes) {
    const fs::path path = folder / file;
    const auto upload = [&](const BackupFilePart& part) -> Result<std::string> {
      std::string content(part.bytes, '\0');
      std::ifstream in(path, std::ios::binary);
      in.seekg(static_cast<std::streamoff>(part.offset));
      in.read(content.data(), static_cast<std::streamsize>(part.bytes));
      if (!in) return MakeError(ErrorCode::kIo, "cannot read " + path.string());
      SESHAT_TRY(store.Put(part.object, content));
      return content;
    };
    SESHAT_TRY(ForEachBackupPart(index, file, upload, [&](std::string_view content) {
      progress(done += content.size(), total);
      return Status();
    }));
  }
  return store.Put(kBackupIndexName, EncodeBackupIndex(index));
}

Result<bool> HoldsBackup(ObjectStore& store) {
  SESHAT_TRY_ASSIGN(const ObjectPage page, store.List(kBackupObjectPrefix, ""));
  return std::ranges::any_of(page.objects,
                             [](const ListedObject& object) { return !object.name.contains('/'); });
}

Result<fs::path> DownloadBackup(ObjectStore& store, const fs::path& work_dir,
                                const TransferProgress& progress) {
  SESHAT_TRY_ASSIGN(const BackupIndex index, ReadBackupIndex(store));
  fs::path folder = work_dir / ("download-" + index.id) / index.folder;
  std::error_code error;
  fs::create_directories(folder, error);
  SESHAT_TRY(CheckFileOperation(folder, error));
  // A file gets its name only when it is whole and synced.
  SESHAT_TRY_ASSIGN(const auto present, FileSizesIn(folder));
  std::uint64_t done = 0;
  for (const auto& [file, size] : present) {
    if (index.file_bytes.contains(file)) {
      done += size;
    } else {
      fs::remove(folder / file, error);
    }
  }
  const std::uint64_t total = index.TotalBytes();
  const auto download = [&](const BackupFilePart& part) -> Result<std::string> {
    Result<std::string> content = store.Get(part.object);
    if (!content || content->size() == part.bytes) return content;
    return MakeError(ErrorCode::kCorruption,
                     fmt::format("{}/{} has the wrong size", store.Location(), part.object));
  };
  for (const auto& entry : index.file_bytes) {
    const std::string& file = entry.first;
    if (present.contains(file)) continue;
    SESHAT_TRY(ReplaceFile(folder / file, [&](const AppendToFile& append) {
      return ForEachBackupPart(index, file, download, [&](std::string_view content) {
        progress(done += content.size(), total);
        return append(content);
      });
    }));
  }
  return folder;
}

}  // namespace seshat
