// The service of key_value.proto. Each call runs as commands of a client of this node.
#pragma once

#include <grpcpp/impl/service_type.h>

#include <memory>

#include "seshat/ports/executor.h"
#include "seshat/resp/connection.h"

namespace seshat {

// Threads: thread-safe. Lifetime: both arguments outlive it.
std::unique_ptr<grpc::Service> MakeKeyValueService(RequestHandlerFactory& node, Executor& executor);

}  // namespace seshat
