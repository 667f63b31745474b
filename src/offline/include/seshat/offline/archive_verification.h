// `seshat archive verify`: proves by replay that an archive restores what it lists.
#pragma once

#include <cstdint>
#include <filesystem>

#include "seshat/base/error.h"
#include "seshat/base/time.h"
#include "seshat/offline/archive_source.h"

namespace seshat {

struct VerifiedArchive {
  UnixMillis oldest = {};
  UnixMillis newest = {};
  std::uint64_t bases = 0;
};

// Reads every base and replays every log entry that the moments from `since` on need. May block for
// long. Errors: those of ReplayToCut; kNotFound if the archive ends before `since`.
Result<VerifiedArchive> VerifyArchive(const ArchiveSource& source, UnixMillis since,
                                      const std::filesystem::path& replay_dir,
                                      const RestoreOutput& output);

}  // namespace seshat
