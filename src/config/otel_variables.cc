#include "otel_variables.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/ascii_case.h"
#include "seshat/base/setting_text.h"
#include "seshat/config/config_values.h"

namespace seshat {
namespace {

constexpr std::string_view kOtlpPrefix = "OTEL_EXPORTER_OTLP_";
// A stop waits for the request in flight, and must end well before the process is killed.
constexpr std::uint64_t kOtlpTimeoutMsMax = 10'000;

// Threads: owned by its caller.
class OtelEnvironment {
 public:
  OtelEnvironment(const ConfigSources& sources, std::vector<std::string>& warnings)
      : sources_(sources), warnings_(warnings) {}

  // By the specification, an empty variable counts as unset.
  std::string_view Text(std::string_view name) const {
    for (const auto& [each, value] : sources_.otel_variables) {
      if (each == name) return TrimBlanks(value);
    }
    return "";
  }

  template <typename Value, typename Parse>
  std::optional<Value> Read(const std::string& name, const Parse& parse) {
    if (Text(name).empty()) return std::nullopt;
    const Result<Value> value = parse(Text(name));
    if (value) return *value;
    Warn(fmt::format("ignored {}: allowed: {}", name, value.error().message()));
    return std::nullopt;
  }

  // OTEL_EXPORTER_OTLP_`signal`_`option`, or else the variable for all signals.
  template <typename Value, typename Parse>
  std::optional<Value> ReadOption(std::string_view signal, std::string_view option,
                                  const Parse& parse) {
    const std::optional<Value> own =
        Read<Value>(fmt::format("{}{}_{}", kOtlpPrefix, signal, option), parse);
    return own ? own : Read<Value>(fmt::format("{}{}", kOtlpPrefix, option), parse);
  }

  void Warn(std::string warning) {
    if (std::ranges::count(warnings_, warning) == 0) warnings_.push_back(std::move(warning));
  }

 private:
  const ConfigSources& sources_;
  std::vector<std::string>& warnings_;
};

// The SDK reads the same variable to choose between protobuf and JSON.
Result<OtlpProtocol> ParseOtelProtocol(std::string_view text) {
  if (EqualsIgnoringCase(text, "grpc")) return OtlpProtocol::kGrpc;
  if (EqualsIgnoringCase(text, "http/protobuf") || EqualsIgnoringCase(text, "http") ||
      text == "http/json") {
    return OtlpProtocol::kHttp;
  }
  return InvalidValue("grpc, http/protobuf, http/json");
}

// Whether a list of exporters has the one that Seshat has.
Result<bool> ParseOtelExporters(std::string_view text) {
  if (EqualsIgnoringCase(text, "none")) return false;
  if (EqualsIgnoringCase(text, "otlp") || text.contains("otlp")) return true;
  return InvalidValue("otlp, none");
}

// For gRPC the scheme may be missing.
Result<std::string> ParseOtelEndpoint(std::string_view text, bool is_insecure) {
  std::string url(text);
  if (ParseEndpoint(text)) url.insert(0, is_insecure ? "http://" : "https://");
  if (!IsHttpUrl(url)) return InvalidValue("http://HOST:PORT, https://HOST:PORT");
  return url;
}

OtlpDestination DestinationOf(std::string_view signal, const TelemetrySettings& own,
                              const GivenValues& given, OtelEnvironment& otel) {
  std::string upper(signal);
  std::ranges::transform(upper, upper.begin(), ToUpper);
  if (otel.Read<bool>(fmt::format("OTEL_{}_EXPORTER", upper), ParseOtelExporters) == false)
    return {};

  const std::string signal_variable = fmt::format("{}{}_ENDPOINT", kOtlpPrefix, upper);
  const std::string general_variable = fmt::format("{}ENDPOINT", kOtlpPrefix);
  const auto parse_endpoint = [&](std::string_view text) {
    return ParseOtelEndpoint(text, otel.ReadOption<bool>(upper, "INSECURE", ParseSwitch) == true);
  };
  OtlpDestination destination{.url = own.otlp_endpoint, .protocol = own.otlp_protocol};
  bool has_path = false;
  if (destination.url.empty()) {
    has_path = !otel.Text(signal_variable).empty();
    destination.url =
        otel.Read<std::string>(has_path ? signal_variable : general_variable, parse_endpoint)
            .value_or("");
  }
  if (destination.url.empty()) return {};
  if (!has_path) destination.url.erase(destination.url.find_last_not_of('/') + 1);

  // With two endpoints, the standard's protocol describes the one that is not used.
  const bool has_two = !own.otlp_endpoint.empty() && !otel.Text(general_variable).empty();
  if (!given.fields.contains("telemetry.otlp_protocol") && !has_two) {
    const bool suggests_http = own.otlp_endpoint.empty() && !destination.url.contains(":4317");
    destination.protocol = otel.ReadOption<OtlpProtocol>(upper, "PROTOCOL", ParseOtelProtocol)
                               .value_or(suggests_http ? OtlpProtocol::kHttp : OtlpProtocol::kGrpc);
  }
  if (destination.protocol == OtlpProtocol::kHttp && !has_path) {
    destination.url += fmt::format("/v1/{}", signal);
  }
  const auto parse_timeout = [](std::string_view text) {
    return ParseDuration(text, kSettingInMs, 1, 3'600'000);
  };
  if (const auto ms = otel.ReadOption<std::uint64_t>(upper, "TIMEOUT", parse_timeout)) {
    destination.timeout = std::chrono::milliseconds(std::min(*ms, kOtlpTimeoutMsMax));
  }
  return destination;
}

}  // namespace

void ApplyOtelVariables(const ConfigSources& sources, const GivenValues& given,
                        LoadedConfig& loaded) {
  TelemetrySettings& telemetry = loaded.config.telemetry;
  OtelEnvironment otel(sources, loaded.warnings);
  if (otel.Read<bool>("OTEL_SDK_DISABLED", ParseSwitch) == true) {
    if (!telemetry.otlp_endpoint.empty()) {
      otel.Warn("nothing is sent to telemetry.otlp_endpoint, because OTEL_SDK_DISABLED is true");
    }
    telemetry = {};
    return;
  }
  for (std::size_t i = 0; i < kOtlpSignals.size(); ++i) {
    telemetry.destinations[i] = DestinationOf(kOtlpSignals[i], telemetry, given, otel);
  }
  for (const OtlpDestination& destination : telemetry.destinations) {
    if (telemetry.otlp_endpoint.empty()) telemetry.otlp_endpoint = destination.url;
  }
  if (telemetry.otlp_endpoint.empty() ||
      given.fields.contains("telemetry.metrics_interval_seconds")) {
    return;
  }
  const auto parse_interval = [](std::string_view text) {
    return ParseDuration(text, kSettingInMs, 1, 3'600'000);
  };
  if (const auto ms = otel.Read<std::uint64_t>("OTEL_METRIC_EXPORT_INTERVAL", parse_interval)) {
    telemetry.metrics_interval_seconds = (*ms + 999) / 1000;
  }
}

}  // namespace seshat
