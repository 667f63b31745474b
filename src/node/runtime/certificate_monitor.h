// Keeps a node's certificates current, and reports on TLS in the log and the metrics.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "seshat/base/error.h"
#include "seshat/base/mutex.h"
#include "seshat/net/tls_context.h"
#include "seshat/node/node_config.h"
#include "seshat/node/real_ports.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/metrics.h"

namespace seshat {

// Reads the files once a second. That notices every way of replacing them, including the symbolic
// links of a Kubernetes secret.
// Lifetime: outlives the listeners that use context(). Threads: thread-safe.
class CertificateMonitor {
 public:
  // Pre: config.tls.IsOn(). Errors: those of TlsContext::ForNode.
  static Result<std::unique_ptr<CertificateMonitor>> Start(const NodeConfig& config, Clock& clock,
                                                           Metrics& metrics);

  std::shared_ptr<const TlsContext> context() const { return context_; }

  // Reads the files now. Errors: those of TlsContext::Reload.
  Status Reload();

 private:
  struct Suppression {
    MonotonicTime until;
    std::uint64_t count = 0;
  };

  CertificateMonitor(NodeId node, Clock& clock, Metrics& metrics);

  void Poll();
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

  // Owned by executor_.
  std::string failure_;  // of the last poll
  bool is_failure_logged_ = false;

  ThreadExecutor executor_;  // last: its thread uses the members above
};

}  // namespace seshat
