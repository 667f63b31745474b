// Audits the calls of all operator services in one place, so that a new method is covered.
#pragma once

#include <grpcpp/support/server_interceptor.h>

#include <memory>

#include "seshat/ports/auditor.h"

namespace seshat {

// Lifetime: `auditor` outlives the server.
std::unique_ptr<grpc::experimental::ServerInterceptorFactoryInterface> MakeCallAudit(
    Auditor& auditor);

}  // namespace seshat
