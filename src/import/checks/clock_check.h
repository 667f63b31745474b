// Expiration times are absolute, so an import needs the clocks of its three parties to agree.
#pragma once

#include "import_report.h"
#include "server_client.h"
#include "server_link.h"

namespace seshat {

// Throws ImportFailure if the target's clock differs from this machine's, or from that of `source`,
// which may be null.
void RequireSameClocks(ServerClient& target, ServerLink* source, ImportReport& report);

}  // namespace seshat
