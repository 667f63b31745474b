#include "route_audit.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "seshat/admin/operator_output.h"

namespace seshat {
namespace {

// Only numbers and the names of groups, since other text could be a secret.
std::string AuditedQuery(const HttpRequest& request) {
  std::vector<std::string> parts;
  for (const char* const name : {"group", "to", "node", "by"}) {
    const std::string text = request.Parameter(name).value_or("");
    if (ParseGroupName(text)) parts.push_back(fmt::format("{} {}", name, text));
  }
  return fmt::format("{}", fmt::join(parts, ", "));
}

void SetAuditedResponse(const HttpResponse& response, AuditEvent& event) {
  if (response.status == 200) return;
  const auto body = nlohmann::json::parse(response.body, nullptr, /*allow_exceptions=*/false);
  const std::string outcome = body.is_object() ? body.value("outcome", "") : "";
  // Only these responses come after the check of the caller's proof.
  const bool is_authenticated = !outcome.empty() || response.status == 400;
  if (!is_authenticated) event.user = kAuditedAnonymous;
  event.reason = std::to_string(response.status);
  if (response.status == 403) {
    event.outcome = AuditOutcome::kDenied;
  } else {
    event.outcome = outcome == "unknown" ? AuditOutcome::kUnknown : AuditOutcome::kFailed;
  }
}

AuditEvent AuditEventOf(const HttpRequest& request) {
  return {.user = kAuditedOperator,
          .address = request.client_address,
          .via = "http",
          .action = fmt::format("{} {}", request.method, request.path),
          .object = AuditedQuery(request)};
}

}  // namespace

void AuditStart(const HttpRequest& request, Auditor& auditor) {
  AuditEvent event = AuditEventOf(request);
  event.outcome = AuditOutcome::kStarted;
  auditor.Record(std::move(event));
}

HttpResponder WithAudit(const HttpRequest& request, Auditor& auditor, HttpResponder respond) {
  return [&auditor, event = AuditEventOf(request),
          respond = std::move(respond)](HttpResponse response) mutable {
    SetAuditedResponse(response, event);
    auditor.Record(event);
    respond(std::move(response));
  };
}

}  // namespace seshat
