#include "seshat/telemetry/otlp_exporter.h"

#include <fmt/format.h>
#include <opentelemetry/exporters/otlp/otlp_grpc_exporter_factory.h>
#include <opentelemetry/exporters/otlp/otlp_grpc_exporter_options.h>
#include <opentelemetry/exporters/otlp/otlp_grpc_log_record_exporter_factory.h>
#include <opentelemetry/exporters/otlp/otlp_grpc_log_record_exporter_options.h>
#include <opentelemetry/exporters/otlp/otlp_grpc_metric_exporter_factory.h>
#include <opentelemetry/exporters/otlp/otlp_grpc_metric_exporter_options.h>
#include <opentelemetry/exporters/otlp/otlp_http_exporter_factory.h>
#include <opentelemetry/exporters/otlp/otlp_http_exporter_options.h>
#include <opentelemetry/exporters/otlp/otlp_http_log_record_exporter_factory.h>
#include <opentelemetry/exporters/otlp/otlp_http_log_record_exporter_options.h>
#include <opentelemetry/exporters/otlp/otlp_http_metric_exporter_factory.h>
#include <opentelemetry/exporters/otlp/otlp_http_metric_exporter_options.h>
#include <opentelemetry/ext/http/common/url_parser.h>
#include <opentelemetry/logs/severity.h>
#include <opentelemetry/sdk/common/global_log_handler.h>
#include <opentelemetry/sdk/instrumentationscope/instrumentation_scope.h>
#include <opentelemetry/sdk/logs/batch_log_record_processor.h>
#include <opentelemetry/sdk/logs/exporter.h>
#include <opentelemetry/sdk/logs/recordable.h>
#include <opentelemetry/sdk/metrics/export/metric_producer.h>
#include <opentelemetry/sdk/metrics/export/periodic_exporting_metric_reader.h>
#include <opentelemetry/sdk/metrics/push_metric_exporter.h>
#include <opentelemetry/sdk/resource/resource.h>
#include <opentelemetry/sdk/resource/resource_detector.h>
#include <opentelemetry/sdk/trace/batch_span_processor.h>
#include <opentelemetry/sdk/trace/exporter.h>
#include <opentelemetry/sdk/trace/recordable.h>
#include <prometheus/metric_family.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <initializer_list>
#include <optional>
#include <random>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/ascii_case.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/random.h"
#include "seshat/telemetry/metric_registry.h"

namespace seshat {
namespace {

namespace otlp = opentelemetry::exporter::otlp;
namespace sdk = opentelemetry::sdk;
namespace trace = opentelemetry::trace;
using opentelemetry::ext::http::common::UrlDecoder;

constexpr std::size_t kMetricsSignal = 0;  // positions in kOtlpSignals
constexpr std::size_t kTracesSignal = 1;
constexpr std::size_t kLogsSignal = 2;

// How long a node that stops goes on sending what waits.
constexpr std::chrono::seconds kLastSendingMax{1};
constexpr std::chrono::seconds kShutdownMax{2};

// Of each text: a client's error or log line may be megabytes long, and thousands of them wait.
constexpr std::size_t kExportedTextBytesMax = 1000;

// What the SDK itself has to say goes into the node's log.
class SdkLog final : public sdk::common::internal_log::LogHandler {
 public:
  void Handle(sdk::common::internal_log::LogLevel level, const char* /*file*/, int /*line*/,
              const char* message,
              const sdk::common::AttributeMap& /*attributes*/) noexcept override {
    const bool matters = level <= sdk::common::internal_log::LogLevel::Warning;
    Log(matters ? LogLevel::kWarn : LogLevel::kDebug, kLogTarget, message);
  }

  static constexpr std::string_view kLogTarget = "telemetry";
};

// Headers as gRPC takes them: it ends the process for any other, also for capitals in a name. Over
// HTTP, a line break would begin another header. The SDK decodes %XX in the values when it sends.
otlp::OtlpHeaders LegalHeaders(const otlp::OtlpHeaders& configured) {
  otlp::OtlpHeaders headers;
  for (const auto& [name, value] : configured) {
    std::string key;
    for (const char c : name) key += ToLower(c);
    const bool is_legal =
        !key.empty() &&
        key.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") == std::string::npos &&
        std::ranges::all_of(UrlDecoder::Decode(value), [](char c) { return c >= ' ' && c <= '~'; });
    if (is_legal) {
      headers.emplace(std::move(key), value);
    } else {
      Log(LogLevel::kWarn, SdkLog::kLogTarget,
          "left out a header for the collector (OTEL_EXPORTER_OTLP_HEADERS): allowed in its name: "
          "letters, digits, \"-\", \"_\" and \".\"; in its value: printable ASCII",
          {{"header", name.substr(0, name.find_first_of(": "))}});  // a token may follow
    }
  }
  return headers;
}

// `give_up` gets what makes the exporter refuse all that it is given from then on.
template <typename GrpcFactory, typename GrpcOptions, typename HttpFactory, typename HttpOptions>
auto MakeExporter(const OtlpDestination& destination, std::function<void()>& give_up) {
  const auto made = [&](auto exporter) {
    give_up = [raw = exporter.get()] { raw->Shutdown(std::chrono::seconds(0)); };
    return exporter;
  };
  if (destination.protocol == OtlpProtocol::kHttp) {
    HttpOptions http;
    http.url = destination.url;
    http.timeout = destination.timeout;
    http.http_headers = LegalHeaders(http.http_headers);
    return made(HttpFactory::Create(http));
  }
  GrpcOptions grpc;
  grpc.endpoint = destination.url;
  grpc.use_ssl_credentials = destination.url.starts_with("https:");
  grpc.timeout = destination.timeout;
  grpc.metadata = LegalHeaders(grpc.metadata);
  return made(GrpcFactory::Create(grpc));
}

template <typename Id>
Id IdOf(std::initializer_list<std::uint64_t> parts) {
  std::string bytes;
  for (const std::uint64_t part : parts) AppendBigEndian64(bytes, part);
  std::array<std::uint8_t, Id::kSize> id{};
  std::ranges::copy(bytes, id.begin());
  return Id(opentelemetry::nostd::span<const std::uint8_t, Id::kSize>(id.data(), id.size()));
}

trace::SpanId SpanIdOf(std::uint64_t span) {
  return IdOf<trace::SpanId>({span});
}

opentelemetry::logs::Severity SeverityOf(LogLevel level) {
  using enum opentelemetry::logs::Severity;
  static constexpr std::array kSeverities{kDebug, kInfo, kWarn, kError, kFatal};
  return kSeverities.at(static_cast<std::size_t>(level));
}

opentelemetry::nostd::string_view View(std::string_view text) {
  return {text.data(), text.size()};
}

// For what may come from a client, a peer or a path. Bytes that are not UTF-8 become \xNN:
// collectors refuse a request, with all that is in it, for a single one.
std::string Readable(std::string_view text) {
  text = text.substr(0, kExportedTextBytesMax);
  if (std::ranges::all_of(text, [](char c) { return static_cast<unsigned char>(c) < 0x80; })) {
    return std::string(text);
  }
  return EscapeUserText(text);
}

// The SDK wants the timeout below the interval, or ignores both.
sdk::metrics::PeriodicExportingMetricReaderOptions ReaderOptions(const OtlpOptions& options) {
  const auto every =
      std::chrono::duration_cast<std::chrono::milliseconds>(options.metrics_interval);
  return {
      .export_interval_millis = every,
      .export_timeout_millis = std::min(options.destinations[kMetricsSignal].timeout, every / 2)};
}

// OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES replace our attributes.
sdk::resource::Resource ResourceOf(const OtlpOptions& options) {
  sdk::resource::ResourceAttributes attributes;
  attributes["service.name"] = std::string("seshat");
  attributes["service.version"] = options.version;
  attributes["service.instance.id"] = Readable(options.instance);
  attributes["seshat.node.id"] = std::to_string(options.node.value());
  if (!options.cluster_name.empty()) {
    attributes["seshat.cluster.name"] = Readable(options.cluster_name);
  }
  const sdk::resource::Resource given = sdk::resource::OTELResourceDetector().Detect();
  for (const auto& [name, value] : given.GetAttributes()) {
    const auto* const text = opentelemetry::nostd::get_if<std::string>(&value);
    if (text != nullptr && !text->empty()) attributes[name] = Readable(UrlDecoder::Decode(*text));
  }
  return sdk::resource::Resource::Create(attributes);
}

Random& ThreadsRandom() {
  thread_local Random random((std::uint64_t{std::random_device()()} << 32) |
                             std::random_device()());
  return random;
}

// The registry's metrics in the OpenTelemetry SDK's own form.
// Threads: thread-safe. Lifetime: all that it is given outlives it.
class MetricSource final : public opentelemetry::sdk::metrics::MetricProducer {
 public:
  MetricSource(const MetricRegistry& registry,
               const opentelemetry::sdk::resource::Resource& resource,
               const opentelemetry::sdk::instrumentationscope::InstrumentationScope& scope)
      : registry_(registry), resource_(resource), scope_(scope) {}

  Result Produce() noexcept override;

 private:
  const MetricRegistry& registry_;
  const opentelemetry::sdk::resource::Resource& resource_;
  const opentelemetry::sdk::instrumentationscope::InstrumentationScope& scope_;
  const std::chrono::system_clock::time_point started_at_ = std::chrono::system_clock::now();
};

namespace metrics_sdk = opentelemetry::sdk::metrics;

// As the standard writes them.
std::string_view UnitOf(std::string_view name) {
  if (name.ends_with("_total")) name.remove_suffix(std::string_view("_total").size());
  if (name.ends_with("_seconds")) return "s";
  if (name.ends_with("_bytes")) return "By";
  return "";
}

metrics_sdk::InstrumentType TypeOf(prometheus::MetricType type) {
  if (type == prometheus::MetricType::Counter) return metrics_sdk::InstrumentType::kCounter;
  if (type == prometheus::MetricType::Histogram) return metrics_sdk::InstrumentType::kHistogram;
  return metrics_sdk::InstrumentType::kGauge;
}

metrics_sdk::HistogramPointData HistogramPoint(
    const prometheus::ClientMetric::Histogram& histogram) {
  metrics_sdk::HistogramPointData point;
  std::uint64_t below = 0;
  for (const auto& bucket : histogram.bucket) {
    // The last one has no bound.
    if (&bucket != &histogram.bucket.back()) point.boundaries_.push_back(bucket.upper_bound);
    point.counts_.push_back(bucket.cumulative_count - below);
    below = bucket.cumulative_count;
  }
  point.count_ = histogram.sample_count;
  point.sum_ = histogram.sample_sum;
  point.record_min_max_ = false;
  return point;
}

metrics_sdk::PointType PointOf(prometheus::MetricType type, const prometheus::ClientMetric& metric,
                               std::chrono::system_clock::time_point now) {
  if (type == prometheus::MetricType::Histogram) return HistogramPoint(metric.histogram);
  if (type == prometheus::MetricType::Counter) {
    metrics_sdk::SumPointData point;
    point.value_ = metric.counter.value;
    return point;
  }
  metrics_sdk::LastValuePointData point;
  point.value_ = metric.gauge.value;
  point.is_lastvalue_valid_ = true;
  point.sample_ts_ = now;
  return point;
}

metrics_sdk::MetricProducer::Result MetricSource::Produce() noexcept {
  const auto now = std::chrono::system_clock::now();
  metrics_sdk::ScopeMetrics scope;
  scope.scope_ = &scope_;
  for (const prometheus::MetricFamily& family : registry_.Collect()) {
    metrics_sdk::MetricData data;
    data.instrument_descriptor = {.name_ = family.name,
                                  .description_ = family.help,
                                  .unit_ = std::string(UnitOf(family.name)),
                                  .type_ = TypeOf(family.type),
                                  .value_type_ = metrics_sdk::InstrumentValueType::kDouble};
    data.aggregation_temporality = metrics_sdk::AggregationTemporality::kCumulative;
    data.start_ts = started_at_;
    data.end_ts = now;
    for (const prometheus::ClientMetric& metric : family.metric) {
      metrics_sdk::PointDataAttributes point;
      for (const auto& label : metric.label) point.attributes[label.name] = label.value;
      point.point_data = PointOf(family.type, metric, now);
      data.point_data_attr_.push_back(std::move(point));
    }
    scope.metric_data_.push_back(std::move(data));
  }
  Result result;
  result.points_.resource_ = &resource_;
  result.points_.scope_metric_data_.push_back(std::move(scope));
  result.status_ = Status::kSuccess;
  return result;
}

}  // namespace

// The SDK's pipelines, from what is recorded to the requests that carry it.
class OtlpExporter::Sender {
 public:
  Sender(const OtlpOptions& options, const MetricRegistry& metrics, const Clock& clock)
      : clock_(clock),
        resource_(ResourceOf(options)),
        scope_(sdk::instrumentationscope::InstrumentationScope::Create("seshat", options.version)),
        source_(metrics, resource_, *scope_) {
    if (const OtlpDestination& to = options.destinations[kMetricsSignal]; !to.url.empty()) {
      reader_.emplace(
          MakeExporter<otlp::OtlpGrpcMetricExporterFactory, otlp::OtlpGrpcMetricExporterOptions,
                       otlp::OtlpHttpMetricExporterFactory, otlp::OtlpHttpMetricExporterOptions>(
              to, give_up_[kMetricsSignal]),
          ReaderOptions(options));
      reader_->SetMetricProducer(&source_);
    }
    if (const OtlpDestination& to = options.destinations[kTracesSignal]; !to.url.empty()) {
      spans_.emplace(MakeExporter<otlp::OtlpGrpcExporterFactory, otlp::OtlpGrpcExporterOptions,
                                  otlp::OtlpHttpExporterFactory, otlp::OtlpHttpExporterOptions>(
                         to, give_up_[kTracesSignal]),
                     sdk::trace::BatchSpanProcessorOptions());
    }
    if (const OtlpDestination& to = options.destinations[kLogsSignal]; !to.url.empty()) {
      logs_.emplace(MakeExporter<
                    otlp::OtlpGrpcLogRecordExporterFactory, otlp::OtlpGrpcLogRecordExporterOptions,
                    otlp::OtlpHttpLogRecordExporterFactory, otlp::OtlpHttpLogRecordExporterOptions>(
          to, give_up_[kLogsSignal]));
    }
  }

  // Each part of the SDK first sends all that it has, however long the collector takes for each
  // request. What is shut down below it refuses the rest.
  ~Sender() {
    const auto end = [](auto& part) {
      return std::async(std::launch::async, [&part] {
        if (part) part->Shutdown(kShutdownMax);
      });
    };
    const std::array ends{end(reader_), end(spans_), end(logs_)};
    const auto give_up_at = std::chrono::steady_clock::now() + kLastSendingMax;
    for (std::size_t i = 0; i < ends.size(); ++i) {
      if (ends[i].wait_until(give_up_at) != std::future_status::ready && give_up_[i]) {
        give_up_[i]();
      }
    }
  }
  Sender(const Sender&) = delete;
  Sender& operator=(const Sender&) = delete;

  void Record(const Span& span) {
    if (!spans_) return;
    std::unique_ptr<sdk::trace::Recordable> made = spans_->MakeRecordable();
    const auto now = std::chrono::system_clock::now();
    made->SetIdentity(
        trace::SpanContext(IdOf<trace::TraceId>({span.context.trace_high, span.context.trace_low}),
                           SpanIdOf(span.context.span),
                           trace::TraceFlags(trace::TraceFlags::kIsSampled), false),
        SpanIdOf(span.parent));
    made->SetResource(resource_);
    made->SetInstrumentationScope(*scope_);
    made->SetName(View(span.name));
    made->SetSpanKind(span.parent == 0 ? trace::SpanKind::kServer : trace::SpanKind::kInternal);
    made->SetStartTime(now - (clock_.Now() - span.start));
    made->SetDuration(span.end - span.start);
    for (const auto& [name, value] : span.attributes)
      made->SetAttribute(View(name), View(Readable(value)));
    if (!span.error.empty()) made->SetStatus(trace::StatusCode::kError, View(Readable(span.error)));
    spans_->OnEnd(std::move(made));
  }

  void Export(const LogEvent& event) {
    if (!logs_) return;
    std::unique_ptr<sdk::logs::Recordable> made = logs_->MakeRecordable();
    made->SetTimestamp(
        std::chrono::system_clock::time_point(std::chrono::milliseconds(event.time.value)));
    made->SetResource(resource_);
    made->SetInstrumentationScope(*scope_);
    made->SetSeverity(SeverityOf(event.level));
    made->SetBody(View(Readable(event.message)));
    made->SetAttribute("target", View(event.target));
    made->SetAttribute("thread.name", View(event.thread));
    made->SetAttribute("code.file.path", View(event.file));
    made->SetAttribute("code.line.number", static_cast<std::uint32_t>(event.line));
    if (event.scope.group) made->SetAttribute("raft_group", event.scope.group->value());
    if (event.scope.term) made->SetAttribute("term", event.scope.term->value());
    if (const TraceContext& traced = event.scope.trace; traced.IsSet()) {
      made->SetTraceId(IdOf<trace::TraceId>({traced.trace_high, traced.trace_low}));
      made->SetSpanId(SpanIdOf(traced.span));
    }
    for (const LogField& field : event.fields) {
      if (field.kind == LogField::Kind::kText) {
        made->SetAttribute(View(field.name), View(Readable(field.text)));
      } else if (field.kind == LogField::Kind::kNumber) {
        made->SetAttribute(View(field.name), field.number);
      } else {
        made->SetAttribute(View(field.name), field.number != 0);
      }
    }
    logs_->OnEmit(std::move(made));
  }

 private:
  const Clock& clock_;
  const sdk::resource::Resource resource_;
  const std::unique_ptr<sdk::instrumentationscope::InstrumentationScope> scope_;
  MetricSource source_;
  std::array<std::function<void()>, kOtlpSignals.size()> give_up_;
  // Each is empty if its signal is not sent.
  std::optional<sdk::metrics::PeriodicExportingMetricReader> reader_;
  std::optional<sdk::trace::BatchSpanProcessor> spans_;
  std::optional<sdk::logs::BatchLogRecordProcessor> logs_;
};

OtlpExporter::OtlpExporter(const OtlpOptions& options, const MetricRegistry& metrics,
                           const Clock& clock)
    : sampled_below_(options.trace_one_in == 0 ? 0 : UINT64_MAX / options.trace_one_in),
      trace_slow_(options.trace_slow),
      sender_([&] {
        sdk::common::internal_log::GlobalLogHandler::SetLogHandler(
            opentelemetry::nostd::shared_ptr<sdk::common::internal_log::LogHandler>(new SdkLog));
        return std::make_unique<Sender>(options, metrics, clock);
      }()) {}

OtlpExporter::~OtlpExporter() = default;

TraceContext OtlpExporter::Begin() {
  Random& random = ThreadsRandom();
  const bool is_sampled = random.Next() < sampled_below_;
  if (!is_sampled && trace_slow_ == Duration(0)) return {};
  return {.trace_high = random.Next(),
          .trace_low = random.Next(),
          .span = random.Next() | 1,
          .is_sampled = is_sampled};
}

bool OtlpExporter::Wants(const TraceContext& context, Duration took) const {
  if (!context.IsSet()) return false;
  return context.is_sampled || (trace_slow_ > Duration(0) && took >= trace_slow_);
}

void OtlpExporter::Record(const Span& span) {
  sender_->Record(span);
  const Duration took = span.end - span.start;
  if (span.parent != 0 || trace_slow_ == Duration(0) || took < trace_slow_) return;
  Log(LogLevel::kInfo, "client", "a slow request",
      {{"command", span.name},
       {"ms", static_cast<std::uint64_t>(
                  std::chrono::duration_cast<std::chrono::milliseconds>(took).count())}},
      {.trace = span.context});
}

void OtlpExporter::Export(const LogEvent& event) {
  // What is said of the way to the collector would only add to what waits there.
  if (event.target != SdkLog::kLogTarget) sender_->Export(event);
}

}  // namespace seshat
