#include "files/source_path.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <system_error>
#include <vector>

#include "import_failure.h"
#include "seshat/rdb/quoted_text.h"

namespace seshat {
namespace {

using PathList = std::vector<std::filesystem::path>;

// Sorted, and without hidden files and Redis's temporary ones.
PathList EntriesOf(const std::filesystem::path& directory, std::error_code& error) {
  PathList found;
  for (std::filesystem::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string name = entry->path().filename();
    if (!name.starts_with("temp-") && !name.starts_with('.')) found.push_back(entry->path());
  }
  std::ranges::sort(found);
  return found;
}

PathList ManifestsIn(const std::filesystem::path& directory, std::error_code& error) {
  PathList found = EntriesOf(directory, error);
  std::erase_if(found, [](const auto& path) { return path.extension() != ".manifest"; });
  return found;
}

bool IsNameOfAofPart(std::string_view name) {
  return name.ends_with(".incr.aof") || name.ends_with(".base.aof") || name.ends_with(".base.rdb");
}

// The base that Redis 7 takes over from an older version keeps its name, the manifest's stem.
void RequireWholeAof(const std::filesystem::path& path, ImportReport& report) {
  std::error_code error;
  const std::filesystem::path file = std::filesystem::canonical(path, error);
  if (error) return;  // a pipe, or opening it reports the error
  const std::string name = UncompressedName(file);
  for (const std::filesystem::path& manifest : ManifestsIn(file.parent_path(), error)) {
    const std::string stem = manifest.stem();
    if (name != stem && !(name.starts_with(stem + ".") && IsNameOfAofPart(name))) continue;
    FailImport(ErrorCode::kInvalidArgument, "{} is only one part of an AOF; name its directory, {}",
               NameOfFile(path), NameOfFile(file.parent_path()));
  }
  if (!IsNameOfAofPart(name)) return;
  report.Notice(
      fmt::format("warning: {} is one part of an AOF; the writes in the other parts are "
                  "not copied",
                  NameOfFile(path)));
}

void RequireNoSeshatData(const std::filesystem::path& directory) {
  const auto has = [&](const char* name) {
    std::error_code unreadable;
    return std::filesystem::exists(directory / name, unreadable);
  };
  if (!has("METADATA") || !has("CURRENT")) return;
  FailImport(ErrorCode::kInvalidArgument,
             "{} is a backup or snapshot of Seshat; use `seshat restore --from DIR --to URL`",
             NameOfFile(directory));
}

PathList SourcesIn(const std::filesystem::path& directory) {
  std::error_code error;
  PathList found = ManifestsIn(directory, error);
  if (error) FailImport(ErrorCode::kNotFound, "{}: {}", NameOfFile(directory), error.message());
  if (!found.empty()) return found;
  const PathList entries = EntriesOf(directory, error);
  for (const std::filesystem::path& entry : entries) {
    const std::string name = UncompressedName(entry);
    if (IsNameOfAofPart(name)) {
      FailImport(ErrorCode::kInvalidArgument, "{} has parts of an AOF, but not their manifest",
                 NameOfFile(directory));
    }
    const PathList manifests = ManifestsIn(entry, error);
    found.insert(found.end(), manifests.begin(), manifests.end());
    // An AOF that cannot be read must not be passed over for an older RDB file.
    if (manifests.empty() &&
        (name.ends_with(".rdb") || name.ends_with(".aof") || name == "appendonlydir")) {
      found.push_back(entry);
    }
  }
  if (found.empty()) {
    RequireNoSeshatData(directory);
    std::ranges::for_each(entries, RequireNoSeshatData);
  }
  return found;
}

}  // namespace

std::filesystem::path ResolveSourcePath(const std::filesystem::path& path, ImportReport& report) {
  if (path == "-") return path;
  std::error_code unreadable;
  if (!std::filesystem::is_directory(path, unreadable)) {
    RequireWholeAof(path, report);
    return path;
  }
  const PathList found = SourcesIn(path);
  if (found.empty()) {
    FailImport(ErrorCode::kInvalidArgument, "{} has no RDB file and no AOF", NameOfFile(path));
  }
  // Either may be stale, and the times of copied files do not tell which.
  if (found.size() > 1) {
    FailImport(ErrorCode::kInvalidArgument,
               "found both {} and {}; name one. Redis loads the AOF with `appendonly yes`, and "
               "otherwise the RDB file",
               NameOfFile(found[0]), NameOfFile(found[1]));
  }
  report.Notice("reading " + NameOfFile(found[0]));
  return ResolveSourcePath(found[0], report);
}

std::string UncompressedName(const std::filesystem::path& path) {
  return path.extension() == ".gz" ? path.stem() : path.filename();
}

std::string NameOfFile(const std::filesystem::path& path) {
  return path == "-" ? "standard input" : EscapedText(path.string());
}

}  // namespace seshat
