// What the commands share that write files: where they may write, and making the result durable.
#pragma once

#include <CLI/CLI.hpp>
#include <expected>
#include <filesystem>
#include <string_view>

#include "commands.h"
#include "seshat/base/error.h"

namespace seshat {

// Rejects a path in a snapshot or backup, or in a directory whose files a node deletes.
CLI::Validator OutsideStoredData();

// Checks the flags --to and --replace of a binary file. "-" is standard output.
std::expected<void, CommandFailure> CheckOutputFile(const std::filesystem::path& to, bool replaces);

// Unbuffered. Errors: kIo.
Status WriteToStandardOutput(std::string_view bytes);

// Syncs a file, or the names in a directory. An empty path is the current directory. Errors: kIo.
Status SyncPath(const std::filesystem::path& path);

}  // namespace seshat
