#include "tcp_worker.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "tcp_session.h"

namespace seshat {
namespace {

constexpr Duration kHttpReportInterval = std::chrono::minutes(1);
constexpr Duration kAdmissionInterval = std::chrono::milliseconds(10);

}  // namespace

ClientMetrics::ClientMetrics(Metrics& metrics, const MetricLabels& labels)
    : connections(metrics.GetGauge("client_connections", "Client connections now open.", labels)),
      accepted(metrics.GetCounter("client_connections_accepted_total",
                                  "Client connections accepted.", labels)),
      rejected(metrics.GetCounter("client_connections_rejected_total",
                                  "Client connections refused at once.", labels)),
      output_limit_closed(
          metrics.GetCounter("client_output_limit_closed_total",
                             "Clients cut off because they did not take their replies.", labels)),
      protocol_errors(metrics.GetCounter("client_protocol_errors_total",
                                         "Clients cut off for malformed requests.", labels)),
      accept_errors(metrics.GetCounter("client_accept_errors_total",
                                       "Failures to accept a connection.", labels)),
      bytes_in(metrics.GetCounter("client_bytes_in_total", "Bytes read from clients.", labels)),
      bytes_out(metrics.GetCounter("client_bytes_out_total", "Bytes written to clients.", labels)) {
}

void TcpServerContext::NoteHttp(const std::string& client) {
  metrics.protocol_errors.Increment();
  const Duration::rep now = clock.Now().since_boot.count();
  Duration::rep last = http_reported_at.load();
  if (last != 0 && now - last < kHttpReportInterval.count()) return;
  const bool is_first = http_reported_at.compare_exchange_strong(last, now);
  if (is_first && options.on_http) options.on_http(client);
}

TcpWorker::TcpWorker(const std::string& thread_name, TcpServerContext& context)
    : context_(context), executor_(thread_name, context.clock) {
  executor_.SetTurnEnd([this] { EndTurn(); });
  executor_.Post([this] { ScheduleTick(); });
}

void TcpWorker::Adopt(asio::ip::tcp::socket socket) {
  auto session = std::make_shared<TcpSession>(std::move(socket), *this);
  sessions_.insert(session);
  session->Start();
  if (draining_) session->Drain();
}

void TcpWorker::EndTurn() {
  // By index: a session's end of turn may touch others, or itself again.
  for (std::size_t i = 0; i < touched_.size(); ++i) {
    const std::shared_ptr<TcpSession> session = std::move(touched_[i]);
    session->EndTurn();
  }
  touched_.clear();
}

void TcpWorker::Throttle(std::weak_ptr<TcpSession> session) {
  throttled_.push_back(std::move(session));
  if (throttled_.size() > 1) return;
  executor_.PostAt(context_.clock.Now() + kAdmissionInterval, [this] {
    for (const auto& weak : std::exchange(throttled_, {})) {
      if (const auto alive = weak.lock()) alive->RetryAdmission();
    }
  });
}

void TcpWorker::Remove(const std::shared_ptr<TcpSession>& session) {
  sessions_.erase(session);
  context_.connections.fetch_sub(1);
  context_.metrics.connections.Add(-1);
}

void TcpWorker::Drain() {
  draining_ = true;
  for (const auto& session : sessions_) session->Drain();
}

void TcpWorker::Look() {
  for (const auto& session : sessions_) session->Touch();
}

void TcpWorker::CloseAll() {
  for (const auto& session : sessions_) session->Abort();
}

void TcpWorker::ScheduleTick() {
  using std::chrono::milliseconds;
  const TcpServerOptions& options = context_.options;
  Duration period = std::min<Duration>(options.output_soft_duration / 4, milliseconds(1000));
  if (options.idle_timeout > Duration(0)) period = std::min(period, options.idle_timeout / 4);
  period = std::max<Duration>(period, milliseconds(10));
  executor_.PostAt(context_.clock.Now() + period, [this] { Tick(); });
}

void TcpWorker::Tick() {
  const MonotonicTime now = context_.clock.Now();
  for (const auto& session : sessions_) session->Tick(now);
  ScheduleTick();
}

}  // namespace seshat
