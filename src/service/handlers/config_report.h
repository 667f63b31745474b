// CONFIG: Redis's parameters that clients and tools ask for, and this node's own.
#pragma once

#include "routing/slow_stage.h"
#include "service_context.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"

namespace seshat {

// Pre: arguments are those of CONFIG GET, with at least one pattern.
Reply ExecuteConfigGet(Arguments arguments, const ServiceContext& context);
// Changes all that is named, or nothing. Pre: arguments are those of CONFIG SET.
Reply ExecuteConfigSet(Arguments arguments, ServiceContext& context);

// CONFIG REWRITE.
void RewriteConfig(ServiceContext& context, SlowReply done);

}  // namespace seshat
