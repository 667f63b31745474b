// The replies of SLOWLOG GET and CLIENT LIST as the console's JSON.
//
// In users' text, bytes that are not UTF-8, control characters, backslashes and quotes are escaped
// as in a C string.
#pragma once

#include <string_view>

#include "seshat/admin/admin_client.h"
#include "seshat/resp/reply.h"

namespace seshat {

AdminResponse SlowLogResponse(const Reply& reply);
// Lists only the most recently active clients, and counts all.
AdminResponse ClientListResponse(const Reply& reply);
// `error`: an error reply. 401: a login may help; 403: not permitted; 503: try again.
AdminResponse RefusedListResponse(std::string_view error);

}  // namespace seshat
