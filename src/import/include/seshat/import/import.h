// `seshat import`: copies Redis's files or a running Redis into a cluster, as one of its clients.
// Source: docs/moving.md.
#pragma once

#include <cstddef>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/size_limits.h"
#include "seshat/import/key_selection.h"
#include "seshat/import/redis_endpoint.h"

namespace seshat {

// Each text is one printable line. Threads: called from any thread, but one call at a time.
struct ImportOutput {
  std::function<void(const std::string&)> progress = {};  // replaces the one before
  std::function<void(const std::string&)> notice = {};
  std::function<void(const std::string&)> finding = {};  // a problem, difference or omitted key
};

struct ImportOptions {
  std::optional<RedisEndpoint> server = {};         // the source, or else:
  std::filesystem::path path = {};                  // a file, a directory, or "-"
  std::vector<RedisEndpoint> target = {};           // nodes of one cluster; not empty
  std::size_t key_bytes_max = kDefaultKeyBytesMax;  // of the target, which does not tell it
  bool scans = false;                               // does not try PSYNC
  bool replaces = false;                            // overwrites keys and libraries that exist
  bool resyncs = false;                             // erases what an earlier import has left
  bool abandons_source = false;                     // a cutover does not catch up first
  bool pauses_source = false;                       // a cutover stops the writes, for:
  int pause_seconds = 300;
  KeySelection selection = {};
  ImportOutput output = {};
};

// Each returns a summary. Errors: kInvalidArgument or kFailedPrecondition if the request cannot be
// met as given, and the target is unchanged. Findings make an error too.

Result<std::string> Import(const ImportOptions& options);
// Writes nothing.
Result<std::string> DryRunImport(const ImportOptions& options);
Result<std::string> VerifyImport(const ImportOptions& options);
// Returns when a cutover takes over. Pre, for both: the source is a server.
Result<std::string> FollowSource(const ImportOptions& options);
Result<std::string> CutOver(const ImportOptions& options);

// Writes the keys of an RDB file without libraries into a cluster that is in use, each atomically.
// Keys that exist are kept and listed, unless `options.replaces`. Can be repeated after a failure.
// `write_file` creates `options.path`. It may take long, so the target is checked first.
Result<std::string> RestoreKeys(const ImportOptions& options, bool is_dry_run,
                                const std::function<Status()>& write_file);

}  // namespace seshat
