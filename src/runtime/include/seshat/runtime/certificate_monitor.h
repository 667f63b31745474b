// Keeps a node's certificates current, and reports on TLS in the log and the metrics.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "seshat/base/error.h"
#include "seshat/base/mutex.h"
#include "seshat/config/node_config.h"
#include "seshat/net/tls_context.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/metrics.h"
#include "seshat/runtime/file_reloader.h"

namespace seshat {

// Lifetime: outlives the listeners that use context(). Threads: thread-safe.
class CertificateMonitor {
 public:
  // Pre: config.tls.IsOn(). Errors: those of TlsContext::ForNode.
  static Result<std::unique_ptr<CertificateMonitor>> Start(const NodeConfig& config, Clock& clock,
                                                           Metrics& metrics, Auditor& auditor);

  std::shared_ptr<const TlsContext> context() const { return context_; }

  // Both as in FileReloader.
  Status Reload() { return reloader_->Reload(); }
  std::string failure() const { return reloader_->failure(); }

 private:
  struct Suppression {
    MonotonicTime until;
    std::uint64_t count = 0;
  };

  CertificateMonitor(NodeId node, Clock& clock, Metrics& metrics);

  Result<bool> ReadFiles();
  void Announce(std::string_view message);
  void OnRefusal(const TlsRefusal& refusal);
  MetricLabels Labels(const std::string& name, std::string_view value) const;
  Counter& RefusalsAt(std::string_view port);

  const NodeId node_;
  Clock& clock_;
  Metrics& metrics_;
  Gauge& reload_failed_;
  std::shared_ptr<TlsContext> context_;  // immutable after Start

  Mutex mutex_;
  // By port and reason.
  std::map<std::pair<std::string, std::string>, Suppression> refusals_ SESHAT_GUARDED_BY(mutex_);

  std::optional<FileReloader> reloader_;  // last: its thread uses the members above
};

}  // namespace seshat
