// ScratchDirectory: a data directory that a command uses for a while, and no node ever runs on.
#pragma once

#include <filesystem>
#include <memory>
#include <string>

#include "seshat/base/error.h"

namespace seshat {

class DirectoryLock;

// It is removed at the end of its life.
// Threads: owned by its user. Lifetime: outlives the engine that is opened in it.
class ScratchDirectory {
 public:
  // Removes what a process that died has left in `folder`.
  // Errors: kFailedPrecondition: another process uses it, or it has other files; kIo.
  static Result<std::unique_ptr<ScratchDirectory>> Make(const std::filesystem::path& folder);
  ~ScratchDirectory();
  ScratchDirectory(const ScratchDirectory&) = delete;
  ScratchDirectory& operator=(const ScratchDirectory&) = delete;

  // For StorageOptions.
  std::filesystem::path data_dir() const { return folder_ / "data"; }

  // Copies the database of the data directory `from`, which is on the same file system. Table files
  // never change, so they are linked. Errors: kFailedPrecondition: a running node has it; kIo.
  Status CopyDatabase(const std::filesystem::path& from) const;
  // Moves a snapshot that was kept here. Errors: kIo. Durability: synced at return.
  Status MoveSnapshot(const std::string& name, const std::filesystem::path& to) const;

 private:
  ScratchDirectory(std::filesystem::path folder, DirectoryLock lock);

  const std::filesystem::path folder_;
  const std::unique_ptr<DirectoryLock> lock_;
};

}  // namespace seshat
