#include "seshat/clients/client_audit.h"

#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <utility>

#include "seshat/clients/console_address.h"
#include "seshat/clients/users.h"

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

void SetAuditedError(const Reply& error, AuditEvent& event) {
  const std::string_view code = error.error_code();
  // These are the timeouts of a failover and of MIGRATE.
  const bool has_timed_out =
      error.outcome == ReplyOutcome::kResult && (code == "CLUSTERDOWN" || code == "IOERR");
  event.reason = code;
  if (code == "NOPERM" || code == "NOAUTH" || code == "WRONGPASS") {
    event.outcome = AuditOutcome::kDenied;
  } else if (error.IsUnknown() || has_timed_out) {
    event.outcome = AuditOutcome::kUnknown;
  } else {
    event.outcome = AuditOutcome::kFailed;
  }
}

void AuditLostScriptCalls(const Environment& env, const ClientRecord& client,
                          const CommandSpec& spec) {
  if (!Has(spec.flags, CommandFlag::kMayReplicate) && !spec.node.runs_queue) return;
  const std::shared_ptr<const UserRules> rules = client.GetUser()->rules();
  const auto is_allowed_flush = [&](const CommandSpec* command) {
    return command->run != nullptr && Has(command->flags, CommandFlag::kAudited) &&
           !rules->Check(*command, std::array{command->full_name});
  };
  if (std::ranges::none_of(env.commands.commands(), is_allowed_flush)) return;
  AuditEvent event = AuditEventOf(client, spec.full_name);
  event.via = "script";
  event.object = "unreported calls";
  event.outcome = AuditOutcome::kUnknown;
  env.Audit(std::move(event));
}

}  // namespace seshat
