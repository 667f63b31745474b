#include "backup_command.h"

#include <fmt/format.h>

#include <cstdio>
#include <nlohmann/json.hpp>

#include "answer_output.h"
#include "member_progress.h"
#include "seshat/offline/cluster_backup.h"

namespace seshat {

int RunBackup(const OperatorClient& node, const std::filesystem::path& to, bool as_json) {
  const Result<ClusterBackup> backup = [&] {
    ProgressLine line;
    return BackUpCluster(node, to, [&](std::size_t copied, std::size_t groups) {
      line.Show({"copying shards", static_cast<double>(copied) / static_cast<double>(groups)});
    });
  }();
  if (!backup) {
    fmt::print(stderr, "seshat backup: {}\n", backup.error().message());
    const ErrorCode code = backup.error().code();
    const bool is_unanswered = code == ErrorCode::kUnavailable ||
                               code == ErrorCode::kDeadlineExceeded ||
                               code == ErrorCode::kPermissionDenied;
    return is_unanswered ? 2 : 1;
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

}  // namespace seshat
