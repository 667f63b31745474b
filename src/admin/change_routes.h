// The POST routes of the admin endpoint: aliases of the gRPC calls in cluster.proto and
// snapshots.proto. Who may call them is decided in admin_server.cc.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "seshat/admin/admin_client.h"
#include "seshat/admin/admin_server.h"
#include "seshat/base/error.h"

namespace seshat {

// A query parameter by its name; empty if the request does not have it.
using QueryParameters = std::function<std::optional<std::string>(const char* name)>;

bool IsChangeRoute(std::string_view path);

// Blocks until the node has answered. Pre: IsChangeRoute(path).
// Errors: kInvalidArgument, naming the parameter; nothing was done.
Result<AdminResponse> RunChangeRoute(std::string_view path, const QueryParameters& parameter,
                                     const AdminHandlers& handlers);

}  // namespace seshat
