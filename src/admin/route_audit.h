// Audits the operators' POST routes by their responses, so that every refusal is covered.
#pragma once

#include "http_message.h"
#include "http_server.h"
#include "seshat/ports/auditor.h"

namespace seshat {

// Records the request when it is answered, and then calls `respond`.
// Pre: its path is that of a route. Lifetime: `auditor` outlives the result.
HttpResponder WithAudit(const HttpRequest& request, Auditor& auditor, HttpResponder respond);

// Records that an operator's request is about to run.
void AuditStart(const HttpRequest& request, Auditor& auditor);

}  // namespace seshat
