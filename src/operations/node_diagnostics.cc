#include "seshat/operations/node_diagnostics.h"

#include <fmt/format.h>

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/telemetry/log.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {
namespace {

// Reduces a URL to its scheme and host, because every other part may hold a credential. An
// unescaped password may contain "/" or "@", so with a login even the host is uncertain.
std::string WithoutUrlDetails(const std::string& text) {
  const std::size_t scheme_end = text.find("://");
  if (scheme_end == std::string::npos) return text;
  const std::size_t host = scheme_end + 3;
  const std::size_t last_kept = text.contains('@') ? host - 1 : text.find_first_of("/?#;", host);
  if (last_kept >= text.size() - 1) return text;
  return text.substr(0, last_kept + 1).append(kOmittedText);
}

std::string SettingLines(const std::map<std::string, std::string>& settings) {
  constexpr std::size_t kValueBytesMax = 4096;
  std::string lines;
  for (const auto& [name, value] : settings) {
    lines += fmt::format("{} = {:?}\n", name, WithoutUrlDetails(value).substr(0, kValueBytesMax));
  }
  return lines;
}

// The archive's problem may quote a row, a URL or the reply of an S3 server.
v1::StatusReport ShareableStatus(v1::StatusReport status) {
  v1::ArchiveHealth& archive = *status.mutable_archive();
  archive.set_location(WithoutUrlDetails(archive.location()));
  if (archive.problem().empty()) return status;
  for (std::string& problem : *status.mutable_problems()) {
    const std::size_t quoted = problem.find(archive.problem());
    if (quoted != std::string::npos) problem.erase(quoted).append(kOmittedText);
  }
  archive.set_problem(std::string(kOmittedText));
  return status;
}

}  // namespace

InquiryHandler DiagnosticsHandler(const NodeConfig& config, const HealthSource& health,
                                  const MetricRegistry& metrics, const Service& service) {
  return [&health, &metrics, &service, commit = config.commit,
          given = SettingLines(config.given_fields)](const v1::InquiryRequest& request,
                                                     v1::InquiryAnswer& answer) {
    answer.set_version(SESHAT_VERSION);
    answer.set_commit(commit);
    if (!request.has_diagnostics()) return;
    ServiceDiagnostics redis = service.Diagnose();
    v1::NodeDiagnostics& diagnostics = *answer.mutable_diagnostics();
    diagnostics.set_status(ShareableStatus(health.GetStatus()).SerializeAsString());
    diagnostics.set_metrics(metrics.Render());
    diagnostics.set_info(std::move(redis.info));
    diagnostics.set_settings(
        fmt::format("# Given at the start of the node\n{}\n# Current values\n[redis]\n{}", given,
                    SettingLines(redis.parameters)));
    diagnostics.set_log(ShareableLog());
  };
}

}  // namespace seshat
