// Writes chosen keys of an archive or a backup to an RDB file, for the importer.
#pragma once

#include <filesystem>
#include <functional>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/offline/archive_source.h"

namespace seshat {

struct KeyExtraction {
  std::function<bool(int database, std::string_view key)> selects = {};
  std::filesystem::path file = {};
  RestoreOutput output = {};
};

// Both may block for long. After an error there is no file.
// Errors: kNotFound if no key is selected; kCorruption, naming the object or file; kIo.

// Replays all shards in `replay_dir`, where a later call resumes.
Status ExtractArchivedKeys(const ArchiveSource& source, const RestorableCut& cut,
                           const std::filesystem::path& replay_dir,
                           const KeyExtraction& extraction);
Status ExtractBackupKeys(const std::filesystem::path& folder, const KeyExtraction& extraction);

}  // namespace seshat
