// Lets a command name a node by its admin address: `--admin`, and `seshat status --addr`.
#pragma once

#include <string>

#include "seshat/base/error.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {

// The page /status. Errors: those of AdminGet; kFailedPrecondition: no such page is served there.
Result<v1::StatusReport> GetStatusAtAdmin(const std::string& admin_address);

// Errors: as above; kUnavailable: the node has not joined a cluster yet.
Result<std::string> InternalAddressAtAdmin(const std::string& admin_address);

}  // namespace seshat
