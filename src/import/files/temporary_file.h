// Files in TMPDIR that have no name, and so disappear with the process.
#pragma once

#include <cstdio>
#include <memory>

namespace seshat {

using StdioFile = std::unique_ptr<std::FILE, int (*)(std::FILE*)>;

// For writing and reading. Throws ImportFailure.
StdioFile CreateTemporaryFile();

// Throws the ImportFailure for `errno`.
[[noreturn]] void FailOnTemporaryFile();

}  // namespace seshat
