#include "seshat/storage/scratch_directory.h"

#include <fmt/core.h>

#include <limits>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "files/directory_lock.h"
#include "files/posix_file.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

// A run creates LOCK first and removes it last, and never gives its data an identity.
Status CheckIsScratch(const std::filesystem::path& folder) {
  SESHAT_TRY_ASSIGN(std::vector<std::string> names, ListFolder(folder));
  if (std::erase(names, "LOCK") > 0) std::erase(names, "data");
  std::error_code unknown;
  if (names.empty() && !std::filesystem::exists(folder / "data" / "IDENTITY", unknown)) return {};
  return MakeError(
      ErrorCode::kFailedPrecondition,
      fmt::format("{} is needed for temporary files, but has other files: move it away",
                  folder.string()));
}

}  // namespace

ScratchDirectory::ScratchDirectory(std::filesystem::path folder, DirectoryLock lock)
    : folder_(std::move(folder)), lock_(std::make_unique<DirectoryLock>(std::move(lock))) {}

ScratchDirectory::~ScratchDirectory() {
  std::error_code ignored;  // the next one removes what is left
  std::filesystem::remove_all(data_dir(), ignored);
  // With the lock, which goes last.
  [[maybe_unused]] const Status removed = RemoveFolder(folder_);
}

Result<std::unique_ptr<ScratchDirectory>> ScratchDirectory::Make(
    const std::filesystem::path& folder) {
  SESHAT_TRY(MakeFolder(folder));
  SESHAT_TRY(CheckIsScratch(folder));
  Result<DirectoryLock> lock = DirectoryLock::Take(folder);
  if (!lock && lock.error().code() == ErrorCode::kFailedPrecondition) {
    return MakeError(
        ErrorCode::kFailedPrecondition,
        fmt::format("{} is in use by another process: wait until that ends", folder.string()));
  }
  if (!lock) return std::unexpected(lock.error());
  std::unique_ptr<ScratchDirectory> scratch(new ScratchDirectory(folder, *std::move(lock)));
  std::error_code failure;
  std::filesystem::remove_all(scratch->data_dir(), failure);
  if (!failure) return scratch;
  return MakeError(ErrorCode::kIo,
                   fmt::format("cannot empty {}: {}", folder.string(), failure.message()));
}

Status ScratchDirectory::CopyDatabase(const std::filesystem::path& from) const {
  SESHAT_TRY_ASSIGN(const DirectoryLock lock, DirectoryLock::Share(from));
  const std::filesystem::path source = from / "rocksdb";
  const std::filesystem::path target = data_dir() / "rocksdb";
  SESHAT_TRY(MakeFolder(target));
  SESHAT_TRY_ASSIGN(const std::vector<std::string> names, ListFolder(source));
  for (const std::string& name : names) {
    std::error_code unknown;
    if (std::filesystem::is_directory(source / name, unknown)) continue;
    SESHAT_TRY(name.ends_with(".sst") ? LinkFile(source / name, target / name)
                                      : CopyFileSynced(source / name, target / name,
                                                       std::numeric_limits<std::uint64_t>::max()));
  }
  return {};
}

Status ScratchDirectory::MoveSnapshot(const std::string& name,
                                      const std::filesystem::path& to) const {
  SESHAT_TRY(RenameFolder(data_dir() / "snapshots" / name, to));
  return SyncFolder(to.parent_path());
}

}  // namespace seshat
