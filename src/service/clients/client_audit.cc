#include "clients/client_audit.h"

#include <algorithm>
#include <string>

#include "acl/users.h"
#include "seshat/replica/outcome_replies.h"
#include "seshat/service/console_address.h"

namespace seshat {

AuditEvent AuditEventOf(const ClientRecord& client, std::string_view command) {
  const std::string& local = client.address.local;
  AuditEvent event{.user = client.GetUser()->name,
                   .address = client.address.remote,
                   .via = local == kConsoleAddress || local == "grpc" ? local : "resp",
                   .action = std::string(command)};
  std::ranges::replace(event.action, '|', ' ');
  return event;
}

void SetAuditedError(std::string_view error, AuditEvent& event) {
  const std::string_view code = error.substr(0, error.find(' '));
  const ReplyCode known = CodeOf(error);
  // These are the timeouts of a failover and of MIGRATE.
  const bool has_timed_out =
      known == ReplyCode::kOther && (code == "CLUSTERDOWN" || code == "IOERR");
  event.reason = code;
  if (code == "NOPERM" || code == "NOAUTH" || code == "WRONGPASS") {
    event.outcome = AuditOutcome::kDenied;
  } else if (known == ReplyCode::kOutcomeUnknown || has_timed_out) {
    event.outcome = AuditOutcome::kUnknown;
  } else {
    event.outcome = AuditOutcome::kFailed;
  }
}

}  // namespace seshat
