// Audits the calls of all operator services in one place, so that a new method is covered.
#pragma once

#include <grpcpp/support/server_interceptor.h>

#include <memory>

#include "operator_services.h"
#include "seshat/rpc/rpc_server.h"

namespace seshat {

// Pre: `ports` has an auditor. Lifetime: `operators` outlives the result.
std::unique_ptr<grpc::experimental::ServerInterceptorFactoryInterface> MakeCallAudit(
    const RpcServerPorts& ports, const OperatorPorts& operators);

}  // namespace seshat
