// Environment variables that begin with SESHAT_ and are not settings.
//
// Most only cause a warning, because Kubernetes, Docker and scripts set such variables too.
#pragma once

#include "seshat/base/error.h"
#include "seshat/node/node_config.h"

namespace seshat {

// Errors: kInvalidArgument if ignoring a variable would leave the node less protected than the
// operator intended, or if it misspells a setting. The message never has its value.
Status CheckUnknownVariables(const ConfigSources& sources, const NodeConfig& config);

}  // namespace seshat
