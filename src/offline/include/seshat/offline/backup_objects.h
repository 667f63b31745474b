// The folder of a backup as objects: its files in parts, and an index that is written last.
// One store holds one backup. Source: docs/formats.md#backups-in-s3.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>

#include "seshat/base/error.h"
#include "seshat/ports/object_store.h"

namespace seshat {

using TransferProgress = std::function<void(std::uint64_t done_bytes, std::uint64_t total_bytes)>;

// Errors: those of the store; kIo. Parts may then remain, but they never pass for a backup.
Status UploadBackup(const std::filesystem::path& folder, ObjectStore& store,
                    const TransferProgress& progress);

// True also for an incomplete backup, for which DownloadBackup has the error.
Result<bool> HoldsBackup(ObjectStore& store);

// Returns the folder of the backup, below `work_dir`. Keeps the files of an interrupted call.
// Errors: those of the store, naming the object; kCorruption; kIo.
Result<std::filesystem::path> DownloadBackup(ObjectStore& store,
                                             const std::filesystem::path& work_dir,
                                             const TransferProgress& progress);

}  // namespace seshat
