// `seshat backup`: exits with 0 when the backup is complete and synced.
#include <fmt/format.h>

#include <memory>
#include <nlohmann/json.hpp>

#include "operator_commands.h"
#include "output_paths.h"
#include "seshat/base/try.h"
#include "seshat/objects/open_store.h"
#include "seshat/offline/backup_objects.h"
#include "seshat/offline/cluster_backup.h"
#include "seshat/storage/scratch_directory.h"
#include "status_output.h"
#include "store_flags.h"

namespace seshat {
namespace {

struct BackupFlags {
  ObjectStoreSettings to;
  std::filesystem::path work_dir = ".";
};

using BackupOutcome = std::expected<ClusterBackup, CommandFailure>;

BackupOutcome BackUpToFolder(const OperatorClient& node, const std::filesystem::path& to) {
  ProgressLine line;
  const Result<ClusterBackup> backup =
      BackUpCluster(node, to, [&](std::size_t copied, std::size_t groups) {
        line.Show({"copying shards", static_cast<double>(copied) / static_cast<double>(groups)});
      });
  if (backup) return *backup;
  const ErrorCode code = backup.error().code();
  const bool is_unanswered = code == ErrorCode::kUnavailable ||
                             code == ErrorCode::kDeadlineExceeded ||
                             code == ErrorCode::kPermissionDenied;
  return Fail(is_unanswered ? kExitUsage : kExitFailure, backup.error().message());
}

// The `folder` of the result is a URL.
BackupOutcome BackUpToS3(const OperatorClient& node, const BackupFlags& flags,
                         const std::string& config_file) {
  SESHAT_TRY_ASSIGN(ObjectStoreSettings settings, WithStoreDefaults(flags.to, config_file));
  SESHAT_TRY_ASSIGN(const auto parent, OpenObjectStore(settings));
  // Finds a wrong endpoint, bucket or credential before the long copy.
  SESHAT_TRY(HoldsBackup(*parent));
  const auto scratch = ScratchDirectory::Make(flags.work_dir / "upload.partial");
  if (!scratch) return Fail(kExitFailure, scratch.error().message() + " (see --work-dir)");
  SESHAT_TRY_ASSIGN(ClusterBackup backup, BackUpToFolder(node, (*scratch)->data_dir()));

  settings.url = parent->Location() + "/" + backup.folder.filename().string();
  SESHAT_TRY_ASSIGN(const auto store, OpenObjectStore(settings));
  ProgressLine line;
  SESHAT_TRY(UploadBackup(backup.folder, *store, [&](std::uint64_t done, std::uint64_t total) {
    line.Show({"uploading", static_cast<double>(done) / static_cast<double>(total)});
  }));
  backup.folder = settings.url;
  return backup;
}

CommandResult RunBackup(const OperatorClient& node, const BackupFlags& flags,
                        const std::string& config_file, bool as_json) {
  const bool is_s3 = IsS3Url(flags.to.url);
  if (const auto given = AsServeFlags(flags.to); !is_s3 && given.size() > 1) {
    return Fail(kExitUsage, given.back().first + " needs --to s3://BUCKET/PREFIX");
  }
  SESHAT_TRY_ASSIGN(const ClusterBackup backup, is_s3 ? BackUpToS3(node, flags, config_file)
                                                      : BackUpToFolder(node, flags.to.url));
  if (as_json) {
    const nlohmann::ordered_json json{{"folder", backup.folder.string()},
                                      {"shards", backup.shards},
                                      {"size_bytes", backup.size_bytes},
                                      {"held_ms", backup.held_ms}};
    fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
  } else {
    fmt::print("{}  {}  {} shard{}, held for {} ms\n", backup.folder.string(),
               SizeText(backup.size_bytes), backup.shards, backup.shards == 1 ? "" : "s",
               backup.held_ms);
  }
  return 0;
}

}  // namespace

void AddBackupCommand(CLI::App& app) {
  CLI::App& backup = *app.add_subcommand("backup", "Take a consistent backup of a running cluster");
  const auto flags = std::make_shared<BackupFlags>();
  AddOption(backup, "--to", flags->to.url, "DIR|URL",
            "the directory or s3://BUCKET/PREFIX in which to create the backup")
      ->required()
      ->check(StoreUrl())
      ->check(OutsideStoredData());
  AddOption(backup, "--work-dir", flags->work_dir, "DIR",
            "holds a backup for S3 until it is uploaded; default: the current directory")
      ->check(OutsideStoredData());
  AddStoreFlags(backup, flags->to);
  SetOperatorAction(backup, [&backup, flags](const OperatorClient& node, bool as_json) {
    return RunBackup(node, *flags, backup["--config"]->as<std::string>(), as_json);
  });
}

}  // namespace seshat
