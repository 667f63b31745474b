// What `seshat restore` and `seshat archive` share: the source, times and the work directory.
#pragma once

#include <CLI/CLI.hpp>
#include <filesystem>
#include <memory>
#include <string>

#include "seshat/base/archive_settings.h"
#include "seshat/base/error.h"
#include "seshat/offline/archive_source.h"
#include "seshat/storage/scratch_directory.h"

namespace seshat {

struct ArchiveFlags {
  ObjectStoreSettings store;
  std::string cluster;  // a prefix of its id

  void AddTo(CLI::App& command, const std::string& help_of_from);
  Result<std::shared_ptr<ObjectStore>> OpenStore() const;
  Result<ArchiveSource> Open() const;
};

Result<RestoreTime> ParseTimeFlag(const std::string& flag, const std::string& text);

RestoreOutput RestoreOutputToTerminal();

// A directory for temporary files in `parent`. Empty: in the current directory.
Result<std::unique_ptr<ScratchDirectory>> MakeRestoreScratch(const std::filesystem::path& parent);

}  // namespace seshat
