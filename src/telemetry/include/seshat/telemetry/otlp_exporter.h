// OtlpExporter: a node's metrics, traces and logs on their way to an OpenTelemetry collector.
//
// The SDK batches, sends and tries again. Metrics come from our own instruments, which cost a
// request a fraction of what the SDK's do: docs/design.md#telemetry.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/tracer.h"
#include "seshat/telemetry/log.h"
#include "seshat/telemetry/metric_registry.h"

namespace seshat {

enum class OtlpProtocol { kGrpc, kHttp };

// What is not here (headers, certificates, compression) comes from the standard's
// variables, OTEL_EXPORTER_OTLP_*.
struct OtlpOptions {
  std::string endpoint;  // "http://host:4317"; https: with TLS
  OtlpProtocol protocol = OtlpProtocol::kGrpc;
  Duration metrics_interval = std::chrono::seconds(10);
  std::uint64_t trace_one_in = 0;  // one of so many requests is traced; 0: none
  Duration trace_slow{0};          // requests that take so long are traced, too; 0: they are not
  NodeId node;
  std::string version;
};

// Threads: thread-safe; nothing waits for the collector. What it cannot take in time is dropped,
// with a line in the log.
class OtlpExporter final : public Tracer {
 public:
  // Lifetime: `metrics` and `clock` outlive it.
  OtlpExporter(const OtlpOptions& options, const MetricRegistry& metrics, const Clock& clock);
  // Sends what waits, but ends within 3 seconds.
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
