// Finds the file that the operator means by a path.
#pragma once

#include <filesystem>
#include <string>

#include "import_report.h"

namespace seshat {

// The manifest, RDB file or AOF file in a directory; any other path is returned as it is. Throws
// ImportFailure if the choice is ambiguous, or if `path` is only one part of an AOF.
std::filesystem::path ResolveSourcePath(const std::filesystem::path& path, ImportReport& report);

// The last component, without ".gz".
std::string UncompressedName(const std::filesystem::path& path);

// For messages.
std::string NameOfFile(const std::filesystem::path& path);

}  // namespace seshat
