// Who asks for the console's lists of slow commands and clients, and whether a page of another
// site could be behind the request. ACLs are checked later, by the command itself.
#pragma once

#include "http_message.h"
#include "seshat/admin/console_source.h"
#include "seshat/base/error.h"

namespace seshat {

// Errors: kFailedPrecondition: it may be a cross-site request; kInvalidArgument: the header
//         Authorization is malformed.
Result<ConsoleCaller> IdentifyCaller(const HttpRequest& request);

}  // namespace seshat
