#include "files/disk_reserve.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>

#include "files/posix_file.h"
#include "seshat/base/try.h"

namespace seshat {

Result<bool> DiskReserve::GiveUp() const {
  std::error_code missing;
  if (!std::filesystem::exists(path_, missing)) return false;
  SESHAT_TRY(RemoveFile(path_));
  // A file system may free the blocks only with its next commit.
  SESHAT_TRY(SyncFolder(path_.parent_path()));
  return true;
}

Status DiskReserve::Keep() const {
  std::error_code missing;
  if (std::filesystem::file_size(path_, missing) >= bytes_ && !missing) return {};
  // An attempt that cannot succeed would first take all the room there is from everybody else.
  if (std::filesystem::space(path_.parent_path(), missing).available < bytes_ && !missing) {
    errno = ENOSPC;
    return SystemError("cannot set space aside for", path_);
  }
  const FileDescriptor file(::open(path_.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  if (file.get() < 0) return SystemError("cannot create", path_);
  // Not posix_fallocate: where the system call is missing it writes to every block.
  if (::fallocate(file.get(), 0, 0, static_cast<off_t>(bytes_)) == 0) return {};
  std::unexpected<Error> failure = SystemError("cannot set space aside for", path_);
  ::unlink(path_.c_str());
  return failure;
}

}  // namespace seshat
