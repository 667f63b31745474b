// The service of key_value.proto. Each call runs as commands of a client of this node.
#pragma once

#include <grpcpp/impl/service_type.h>

#include <memory>

#include "range_listings.h"
#include "seshat/ports/executor.h"
#include "seshat/resp/connection.h"

namespace seshat {

// Threads: thread-safe. Lifetime: its arguments outlive it.
std::unique_ptr<grpc::Service> MakeKeyValueService(RequestHandlerFactory& node, Executor& executor,
                                                   RangeListings& listings);

}  // namespace seshat
