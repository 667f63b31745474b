// `seshat snapshot fetch`: copies a snapshot from a running node, and resumes an interrupted copy.
#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <memory>
#include <utility>

#include "operator_commands.h"
#include "output_paths.h"
#include "seshat/base/try.h"
#include "seshat/offline/directory_inspection.h"
#include "seshat/runtime/retry.h"
#include "seshat/storage/identity_file.h"
#include "seshat/v1/snapshots.pb.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kPartial = ".partial";

struct FetchFlags {
  std::string name;  // empty: the newest, or the one whose copy was interrupted
  fs::path to;
};

std::unexpected<Error> FileError(const fs::path& path, int error) {
  return MakeError(ErrorCode::kIo, fmt::format("{}: {}", path.string(), std::strerror(error)));
}

// A crash may have left holes in a copy that was resumed, and the node's files may be damaged.
Status VerifyCopy(const fs::path& copy) {
  SESHAT_TRY_ASSIGN(const SnapshotsInspection found, VerifySnapshots(copy, ""));
  if (found.damage.empty() && !found.snapshots.empty()) return {};
  // The name no longer looks like that of a snapshot, nor like a copy to resume.
  const fs::path aside = copy.parent_path() / ("damaged-" + copy.filename().string());
  std::error_code error;
  fs::rename(copy, aside, error);
  return MakeError(ErrorCode::kCorruption,
                   fmt::format("the copy is damaged: {}\nDelete {}, and fetch again.",
                               fmt::join(found.damage, "; "), (error ? copy : aside).string()));
}

// A copy that grows: NAME.partial, and NAME once it is whole.
class SnapshotCopy {
 public:
  explicit SnapshotCopy(fs::path parent) : parent_(std::move(parent)) {}

  // What to ask for next: `name`, or what was broken off before, from its end on.
  Result<v1::ReadSnapshotRequest> Next(const std::string& name) {
    std::error_code error;
    SESHAT_TRY(MakeDataDirectory(parent_));
    v1::ReadSnapshotRequest request;
    request.set_name(name);
    for (const fs::directory_entry& entry : fs::directory_iterator(parent_, error)) {
      const std::string folder = entry.path().filename().string();
      if (!folder.starts_with("snapshot-") || !folder.ends_with(kPartial)) continue;
      const std::string begun = folder.substr(0, folder.size() - kPartial.size());
      if (name.empty() || name == begun) request.set_name(begun);
    }
    if (request.name().empty()) return request;
    // Files come by name, so the last one is that in which it broke off.
    for (const fs::directory_entry& entry :
         fs::directory_iterator(parent_ / (request.name() + std::string(kPartial)), error)) {
      const std::string file = entry.path().filename().string();
      if (file < request.file()) continue;
      request.set_file(file);
      request.set_offset(entry.file_size(error));
    }
    return request;
  }

  Status Take(const v1::BackupChunk& chunk) {
    name_ = chunk.name();
    const fs::path folder = parent_ / (name_ + std::string(kPartial));
    // It comes from another machine: no file outside of the folder.
    if (chunk.file() != fs::path(chunk.file()).filename() || chunk.file().starts_with('.') ||
        name_ != fs::path(name_).filename() || name_.starts_with('.')) {
      return MakeError(ErrorCode::kCorruption, "the node sent a file with a path in its name");
    }
    std::error_code error;
    if (fs::exists(parent_ / name_, error)) {
      return MakeError(
          ErrorCode::kFailedPrecondition,
          fmt::format("{} already exists; `seshat snapshot create` takes a newer snapshot",
                      (parent_ / name_).string()));
    }
    fs::create_directory(folder, error);
    const fs::path file = folder / chunk.file();
    const int descriptor = ::open(file.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (descriptor < 0) return FileError(file, errno);
    std::string_view left = chunk.data();
    auto offset = static_cast<off_t>(chunk.offset());
    ssize_t written = 0;
    while (!left.empty() && written >= 0) {
      written = ::pwrite(descriptor, left.data(), left.size(), offset);
      left.remove_prefix(static_cast<std::size_t>(std::max<ssize_t>(written, 0)));
      offset += written;
    }
    const int why = errno;
    ::close(descriptor);
    if (written < 0) return FileError(file, why);
    return {};
  }

  // Durability: files and names are synced at return.
  Result<fs::path> Finish() {
    const fs::path partial = parent_ / (name_ + std::string(kPartial));
    std::error_code error;
    for (const fs::directory_entry& entry : fs::directory_iterator(partial, error)) {
      SESHAT_TRY(SyncPath(entry.path()));
    }
    SESHAT_TRY(SyncPath(partial));
    fs::path whole = parent_ / name_;
    fs::rename(partial, whole, error);
    if (error) return FileError(whole, error.value());
    SESHAT_TRY(SyncPath(parent_));
    return whole;
  }

 private:
  const fs::path parent_;
  std::string name_;
};

Result<fs::path> FetchSnapshot(const OperatorClient& node, const FetchFlags& flags) {
  SnapshotCopy copy(flags.to);
  ProgressLine progress;
  std::uint64_t received = 0;
  Retry retry({.delay = std::chrono::seconds(1), .timeout = std::chrono::seconds(60)});
  const auto take = [&](const v1::BackupChunk& chunk) {
    received += chunk.data().size();
    retry.Reset();
    const double total = static_cast<double>(received + chunk.bytes_left());
    progress.Show({fmt::format("fetching {}", chunk.name()),
                   total == 0 ? 1.0 : static_cast<double>(received) / total});
    return copy.Take(chunk);
  };
  while (true) {
    SESHAT_TRY_ASSIGN(const v1::ReadSnapshotRequest request, copy.Next(flags.name));
    const Status read = node.ReadSnapshot(request, take);
    if (read) return copy.Finish();
    const bool may_resume = read.error().code() == ErrorCode::kUnavailable && received > 0;
    if (!may_resume || !retry.Wait()) return std::unexpected(read.error());
  }
}

// A cluster splits automatically. From then on, a job that fetches snapshots as backups must fail.
CommandResult CheckOneShard(const OperatorClient& node) {
  const auto listed = node.ListShards();
  if (!listed || listed->shards_size() <= 1) return 0;
  return Fail(kExitFailure, fmt::format("this cluster has {} shards, so one node's snapshot cannot "
                                        "be restored; use `seshat backup --to DIR`",
                                        listed->shards_size()));
}

CommandResult RunSnapshotFetch(const OperatorClient& node, const FetchFlags& flags) {
  SESHAT_TRY(CheckOneShard(node));
  const Result<fs::path> copied = FetchSnapshot(node, flags);
  if (!copied) {
    const Error& why = copied.error();
    if (why.code() == ErrorCode::kPermissionDenied) return Fail(kExitUsage, why.message());
    if (why.code() == ErrorCode::kFailedPrecondition) return Fail(kExitFailure, why.message());
    return Fail(why.code() == ErrorCode::kUnavailable ? kExitUsage : kExitFailure,
                why.message() + "\nRun the same command again to resume.");
  }
  SESHAT_TRY(CheckOneShard(node));  // the node may not have answered before
  SESHAT_TRY(VerifyCopy(*copied));
  fmt::print("{}\n", copied->string());
  return 0;
}

}  // namespace

void AddSnapshotFetchCommand(CLI::App& snapshot) {
  CLI::App& fetch =
      *snapshot.add_subcommand("fetch", "Copy a snapshot from a running node, or resume a copy");
  const auto flags = std::make_shared<FetchFlags>();
  AddOption(fetch, "name", flags->name, "NAME", "the snapshot to copy; default: the newest");
  AddOption(fetch, "--to", flags->to, "DIR", "the directory in which to create the copy")
      ->required()
      ->check(OutsideStoredData());
  SetOperatorAction(
      fetch, [flags](const OperatorClient& node, bool) { return RunSnapshotFetch(node, *flags); });
}

}  // namespace seshat
