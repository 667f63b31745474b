// OtlpExporter: a node's metrics, traces and logs on their way to an OpenTelemetry collector.
//
// The SDK batches, sends and tries again. Metrics come from our own instruments, which cost a
// request a fraction of what the SDK's do: docs/design.md#telemetry.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/tracer.h"
#include "seshat/telemetry/log.h"
#include "seshat/telemetry/metric_registry.h"

namespace seshat {

enum class OtlpProtocol { kGrpc, kHttp };

inline constexpr std::array<std::string_view, 3> kOtlpSignals = {"metrics", "traces", "logs"};

struct OtlpDestination {
  std::string url = {};  // for HTTP with its path; https: with TLS; empty: the signal is not sent
  OtlpProtocol protocol = OtlpProtocol::kGrpc;
  std::chrono::milliseconds timeout = std::chrono::seconds(2);  // of one request
};

// What is not here (headers, certificates, compression, resource attributes) comes from the
// standard's variables, OTEL_*.
struct OtlpOptions {
  std::array<OtlpDestination, kOtlpSignals.size()> destinations = {};
  Duration metrics_interval = std::chrono::seconds(10);
  std::uint64_t trace_one_in = 0;  // one of so many requests is traced; 0: none
  Duration trace_slow{0};          // requests that take so long are traced, too; 0: they are not
  NodeId node;
  std::string cluster_name;  // empty: it has none
  std::string instance;      // the default of service.instance.id
  std::string version;
};

// Threads: thread-safe; nothing waits for the collector. What it cannot take in time is dropped,
// with a line in the log.
class OtlpExporter final : public Tracer {
 public:
  // Lifetime: `metrics` and `clock` outlive it.
  OtlpExporter(const OtlpOptions& options, const MetricRegistry& metrics, const Clock& clock);
  // Sends what waits, but ends within a second and the timeout of one request.
  ~OtlpExporter() override;

  TraceContext Begin() override;
  bool Wants(const TraceContext& context, Duration took) const override;
  void Record(const Span& span) override;

  void Export(const LogEvent& event);

 private:
  class Sender;

  const std::uint64_t sampled_below_;  // a request is sampled when a random number is below it
  const Duration trace_slow_;
  const std::unique_ptr<Sender> sender_;
};

}  // namespace seshat
