// Checks of a configuration as a whole: what no single field shows.
#pragma once

#include <string>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/config/node_config.h"

namespace seshat {

// Errors: kInvalidArgument naming the fields that contradict each other, their values and what is
//         allowed.
Status CheckNodeConfig(const NodeConfig& config);

// What an operator should know of a configuration that is allowed but open.
std::vector<std::string> SecurityWarnings(const NodeConfig& config);

}  // namespace seshat
