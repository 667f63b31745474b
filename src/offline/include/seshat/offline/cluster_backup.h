// A backup of a running cluster: a snapshot that has each shard once, all as of one moment.
// snapshot_restore.h makes a new cluster of it. Source: docs/design.md#backups.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>

#include "seshat/base/error.h"

namespace seshat {

class OperatorClient;

struct ClusterBackup {
  std::filesystem::path folder = {};
  std::size_t shards = 0;
  std::uint64_t size_bytes = 0;
  std::uint64_t held_ms = 0;  // clients waited at most so long
};

// Is told how many of how many groups have been copied.
using BackupProgress = std::function<void(std::size_t copied, std::size_t groups)>;

// Makes the backup's folder in `to`. `node` is any node of the cluster. May block for long.
// Errors:     those of OperatorClient; kFailedPrecondition: another backup is being written to
// `to`;
//             kCorruption: rows do not fit their digest; kIo, kResourceExhausted. The same call
//             again begins anew.
// Durability: synced at return. The folder has its name only when it is whole.
// A disk that fails ends the process, exit status 70.
Result<ClusterBackup> BackUpCluster(const OperatorClient& node, const std::filesystem::path& to,
                                    const BackupProgress& progress);

}  // namespace seshat
