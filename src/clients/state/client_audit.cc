#include "seshat/clients/client_audit.h"

#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <utility>

#include "seshat/clients/console_address.h"
#include "seshat/clients/users.h"
#include "seshat/replica/outcome_replies.h"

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
