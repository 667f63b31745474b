#include "seshat/runtime/secret_monitor.h"

#include <algorithm>
#include <filesystem>
#include <string_view>
#include <system_error>
#include <vector>

#include "seshat/base/try.h"
#include "seshat/config/secret_files.h"
#include "seshat/telemetry/log.h"

namespace seshat {

SecretMonitor::SecretMonitor(const NodeConfig& config, Clock& clock, Metrics& metrics,
                             Auditor& auditor)
    : file_(config.cluster_secret_file),
      secrets_(config.cluster_secret, config.next_cluster_secret) {
  Gauge& is_failing = metrics.GetGauge(
      "cluster_secret_reload_failed",
      "1 while the cluster secret's files are unusable, and the node keeps the previous secrets.",
      {{"node_id", std::to_string(config.node_id.value())}});
  if (std::error_code error; file_.empty() || std::filesystem::is_other(file_, error)) return;
  reloader_.emplace(ReloadedFiles{.name = "secrets",
                                  .log_target = "config",
                                  .is_failing = &is_failing,
                                  .auditor = &auditor,
                                  .reload = [this] { return ReadFiles(); }},
                    clock);
}

Result<bool> SecretMonitor::ReadFiles() {
  if (std::error_code error; std::filesystem::is_other(file_, error)) {
    return MakeError(ErrorCode::kInvalidArgument, file_ + " is not a regular file");
  }
  std::vector<std::string> warnings;
  SESHAT_TRY_ASSIGN(const ClusterSecrets loaded, ReadClusterSecrets(file_, warnings));
  const ClusterSecrets previous = secrets_.Get();
  if (loaded == previous) return false;
  secrets_.Set(loaded);
  Log(LogLevel::kInfo, "config", "reloaded the cluster secrets",
      {{"file", file_}, {"count", loaded.All().size()}});
  // Open connections would hide this mistake until one of them breaks.
  if (std::ranges::none_of(loaded.All(), [&](std::string_view secret) {
        return secret == previous.current || secret == previous.next;
      })) {
    warnings.emplace_back(
        "the cluster secret was replaced without an overlap: nodes that have only the previous one "
        "cannot reconnect; see docs/rotation.md");
  }
  for (const std::string& warning : warnings) Log(LogLevel::kWarn, "config", warning);
  return true;
}

}  // namespace seshat
