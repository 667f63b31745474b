// How a client's commands and replies appear in the audit log.
#pragma once

#include <string_view>

#include "seshat/clients/client_registry.h"
#include "seshat/clients/environment.h"
#include "seshat/ports/auditor.h"

namespace seshat {

// A success of `command`, which is a CommandSpec::full_name, by the client's current user.
AuditEvent AuditEventOf(const ClientRecord& client, std::string_view command);

// Sets the outcome and the reason from an error reply. Only the error's code is kept.
void SetAuditedError(const Reply& error, AuditEvent& event);

// The scripts of `spec` may have run, but the list of their calls was lost. Records an unknown
// outcome if one of those calls could have been an audited one.
void AuditLostScriptCalls(const Environment& env, const ClientRecord& client,
                          const CommandSpec& spec);

}  // namespace seshat
