#include "seshat/runtime/certificate_monitor.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <chrono>

#include "seshat/base/try.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

// One reason at one port is logged at most this often.
constexpr Duration kRefusalLogInterval = std::chrono::seconds(10);

}  // namespace

CertificateMonitor::CertificateMonitor(NodeId node, Clock& clock, Metrics& metrics)
    : node_(node),
      clock_(clock),
      metrics_(metrics),
      reload_failed_(metrics.GetGauge(
          "tls_reload_failed",
          "1 while the certificate files are unusable, and the node keeps the previous ones.",
          {{"node_id", std::to_string(node.value())}})) {}

Result<std::unique_ptr<CertificateMonitor>> CertificateMonitor::Start(const NodeConfig& config,
                                                                      Clock& clock,
                                                                      Metrics& metrics,
                                                                      Auditor& auditor) {
  std::unique_ptr<CertificateMonitor> monitor(
      new CertificateMonitor(config.node_id, clock, metrics));
  CertificateMonitor* const self = monitor.get();
  SESHAT_TRY_ASSIGN(self->context_,
                    TlsContext::ForNode(config.tls, config.AdvertisedInternal().host,
                                        [self](const TlsRefusal& why) { self->OnRefusal(why); }));
  for (const char* const port : {"client", "grpc", "peer", "admin"}) self->RefusalsAt(port);
  self->Announce("loaded the certificates");
  if (self->context_->AcceptsPlainText()) {
    Log(LogLevel::kWarn, "tls", "all ports also accept plain text, until tls.mode is require");
  }
  self->reloader_.emplace(ReloadedFiles{.name = "certificates",
                                        .log_target = "tls",
                                        .is_failing = &self->reload_failed_,
                                        .auditor = &auditor,
                                        .reload = [self] { return self->ReadFiles(); }},
                          clock);
  return monitor;
}

Result<bool> CertificateMonitor::ReadFiles() {
  SESHAT_TRY_ASSIGN(const bool has_changed, context_->Reload());
  if (has_changed) Announce("reloaded the certificates");
  return has_changed;
}

void CertificateMonitor::Announce(std::string_view message) {
  const std::shared_ptr<const TlsCredentials> credentials = context_->credentials();
  for (const auto& [name, expiry] :
       {std::pair("node", credentials->expiry), std::pair("ca", credentials->ca_expiry)}) {
    metrics_
        .GetGauge("tls_certificate_expiry_timestamp_seconds",
                  "When the node's certificate, or that of its CA, expires.",
                  Labels("certificate", name))
        .Set(static_cast<double>(expiry.value) / 1000);
  }
  Log(LogLevel::kInfo, "tls", LogText::Shareable(message),
      {{"file", context_->settings().cert_file},
       {"expires", fmt::format("{:%FT%TZ}", fmt::gmtime(credentials->expiry.value / 1000))}});
  for (const std::string& warning : credentials->warnings) Log(LogLevel::kWarn, "tls", warning);
}

void CertificateMonitor::OnRefusal(const TlsRefusal& refusal) {
  RefusalsAt(refusal.port).Increment();
  const MonotonicTime now = clock_.Now();
  std::uint64_t suppressed = 0;
  {
    MutexLock lock(mutex_);
    Suppression& kind = refusals_[{std::string(refusal.port), std::string(refusal.why)}];
    if (now < kind.until) {
      ++kind.count;
      return;
    }
    suppressed = std::exchange(kind, {.until = now + kRefusalLogInterval}).count;
  }
  Log(LogLevel::kWarn, "tls",
      LogText::ShareableUpToCause(fmt::format("refused a connection: {}", refusal.why)),
      {{"port", std::string(refusal.port)},
       {"remote", std::string(refusal.remote)},
       {"similar_not_logged", suppressed}});
}

MetricLabels CertificateMonitor::Labels(const std::string& name, std::string_view value) const {
  return {{"node_id", std::to_string(node_.value())}, {name, std::string(value)}};
}

Counter& CertificateMonitor::RefusalsAt(std::string_view port) {
  return metrics_.GetCounter("tls_handshakes_refused_total",
                             "Connections closed because their TLS handshake failed or stalled.",
                             Labels("port", port));
}

}  // namespace seshat
