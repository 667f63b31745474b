// `seshat migrate`: converts data directories and snapshots of data format 1.
//
// Replicas cannot be converted one by one. The layout of a large value depends on when it was
// written, so replicas that stopped at different indexes would differ for good. Instead the most
// up-to-date replica of a majority, which has every acknowledged write, becomes a backup, and each
// directory is restored from that backup.
#pragma once

#include <cstdint>
#include <filesystem>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/config/node_config.h"

namespace seshat {

struct MigrationReport {
  std::filesystem::path backup;  // in today's format
  std::uint64_t key_count = 0;
  // Only for data directories.
  std::vector<FoundingMember> members = {};  // ascending
  std::vector<NodeId> missing = {};          // members whose directories were not given
};

// Converts the directories of a stopped cluster in place. May block for long.
// Errors:     kNotFound, kFailedPrecondition (no majority, a running node, another format or
//             cluster), kCorruption: nothing was changed. kIo: call it again.
// Durability: synced at return. After an interruption each directory is unchanged, converted, or
//             marked so that no node starts on it; the same call then finishes the work.
// A disk that fails ends the process, exit status 70.
Result<MigrationReport> MigrateDirectories(const std::vector<std::filesystem::path>& data_dirs);

// Writes the snapshot as a backup into the new folder `to`, which appears only when it is complete.
// Errors: kNotFound, kFailedPrecondition (another format, `to` exists), kCorruption, kIo.
Result<MigrationReport> MigrateSnapshot(const std::filesystem::path& snapshot,
                                        const std::filesystem::path& to);

}  // namespace seshat
