// Keeps a node's cluster secrets current.
#pragma once

#include <optional>
#include <string>

#include "seshat/base/cluster_secrets.h"
#include "seshat/config/node_config.h"
#include "seshat/runtime/file_reloader.h"

namespace seshat {

// Reloads nothing if the node has no secret, or has read it from a pipe. Threads: thread-safe.
class SecretMonitor {
 public:
  SecretMonitor(const NodeConfig& config, Clock& clock, Metrics& metrics, Auditor& auditor);

  const SharedSecrets& secrets() const { return secrets_; }

  // Both as in FileReloader.
  Status Reload() { return reloader_ ? reloader_->Reload() : Status(); }
  std::string failure() const { return reloader_ ? reloader_->failure() : ""; }

 private:
  Result<bool> ReadFiles();

  const std::string file_;
  SharedSecrets secrets_;
  std::optional<FileReloader> reloader_;  // last: its thread uses the members above
};

}  // namespace seshat
