#include "output_paths.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string>
#include <system_error>

namespace seshat {
namespace {

bool HoldsStoredData(const std::filesystem::path& directory) {
  std::error_code unknown;
  const std::filesystem::path name = directory.filename();
  if (exists(directory / "METADATA", unknown) && exists(directory / "CURRENT", unknown))
    return true;
  return (name == "rocksdb" || name == "snapshots" || name == "incoming") &&
         exists(directory.parent_path() / "IDENTITY", unknown);
}

}  // namespace

CLI::Validator OutsideStoredData() {
  const auto check = [](const std::string& text) {
    std::error_code unknown;  // writing reports it
    for (auto path = weakly_canonical(std::filesystem::absolute(text, unknown), unknown);
         path.has_relative_path(); path = path.parent_path()) {
      if (!HoldsStoredData(path)) continue;
      return fmt::format("{} belongs to a node, snapshot or backup; choose a place outside it",
                         path.string());
    }
    return std::string();
  };
  return {check, ""};
}

std::expected<void, CommandFailure> CheckOutputFile(const std::filesystem::path& to,
                                                    bool replaces) {
  const bool is_piped = to == "-";
  if (is_piped && ::isatty(STDOUT_FILENO) == 1)
    return Fail(kExitUsage, "standard output is a terminal; redirect it to a file or a pipe");
  std::error_code unreadable;  // writing the file reports it
  const std::filesystem::file_status there =
      is_piped ? std::filesystem::file_status() : std::filesystem::status(to, unreadable);
  if (is_directory(there)) {
    return Fail(kExitUsage, fmt::format("{} is a directory; --to needs a file name", to.string()));
  }
  if (exists(there) && !is_regular_file(there)) {
    return Fail(kExitUsage,
                fmt::format("{} is not a regular file; for a pipe, use --to -", to.string()));
  }
  if (exists(there) && !replaces) {
    return Fail(kExitFailure,
                fmt::format("{} exists. Run again with --replace to overwrite it.", to.string()));
  }
  return {};
}

Status WriteToStandardOutput(std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t count = ::write(STDOUT_FILENO, bytes.data(), bytes.size());
    if (count < 0) {
      const std::string reason = std::system_category().message(errno);
      return MakeError(ErrorCode::kIo, "standard output: " + reason);
    }
    bytes.remove_prefix(static_cast<std::size_t>(count));
  }
  return {};
}

Status SyncPath(const std::filesystem::path& path) {
  const char* const name = path.empty() ? "." : path.c_str();
  const int descriptor = ::open(name, O_RDONLY | O_CLOEXEC);
  const bool is_synced = descriptor >= 0 && ::fsync(descriptor) == 0;
  const int error = errno;
  if (descriptor >= 0) ::close(descriptor);
  if (is_synced) return {};
  return MakeError(ErrorCode::kIo, fmt::format("cannot sync {}: {}", name, std::strerror(error)));
}

}  // namespace seshat
