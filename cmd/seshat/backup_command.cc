// `seshat backup`: exits with 0 when the backup is complete and synced.
#include <fmt/format.h>

#include <memory>
#include <nlohmann/json.hpp>

#include "operator_commands.h"
#include "output_paths.h"
#include "seshat/offline/cluster_backup.h"
#include "status_output.h"

namespace seshat {
namespace {

CommandResult RunBackup(const OperatorClient& node, const std::filesystem::path& to, bool as_json) {
  const Result<ClusterBackup> backup = [&] {
    ProgressLine line;
    return BackUpCluster(node, to, [&](std::size_t copied, std::size_t groups) {
      line.Show({"copying shards", static_cast<double>(copied) / static_cast<double>(groups)});
    });
  }();
  if (!backup) {
    const ErrorCode code = backup.error().code();
    const bool is_unanswered = code == ErrorCode::kUnavailable ||
                               code == ErrorCode::kDeadlineExceeded ||
                               code == ErrorCode::kPermissionDenied;
    return Fail(is_unanswered ? kExitUsage : kExitFailure, backup.error().message());
  }
  if (as_json) {
    const nlohmann::ordered_json json{{"folder", backup->folder.string()},
                                      {"shards", backup->shards},
                                      {"size_bytes", backup->size_bytes},
                                      {"held_ms", backup->held_ms}};
    fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
  } else {
    fmt::print("{}  {}  {} shard{}, held for {} ms\n", backup->folder.string(),
               SizeText(backup->size_bytes), backup->shards, backup->shards == 1 ? "" : "s",
               backup->held_ms);
  }
  return 0;
}

}  // namespace

void AddBackupCommand(CLI::App& app) {
  CLI::App& backup = *app.add_subcommand("backup", "Take a consistent backup of a running cluster");
  const auto to = std::make_shared<std::filesystem::path>();
  AddOption(backup, "--to", *to, "DIR", "the directory in which to create the backup")
      ->required()
      ->check(OutsideStoredData());
  SetOperatorAction(backup, [to](const OperatorClient& node, bool as_json) {
    return RunBackup(node, *to, as_json);
  });
}

}  // namespace seshat
