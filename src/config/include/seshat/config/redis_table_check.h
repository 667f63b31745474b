// Validates the table [redis], which a node applies only after it has opened its data.
#pragma once

#include "seshat/base/error.h"
#include "seshat/config/node_config.h"

namespace seshat {

// Errors: kInvalidArgument, as Node::Start would give.
Status CheckRedisTable(const NodeConfig& config);

}  // namespace seshat
