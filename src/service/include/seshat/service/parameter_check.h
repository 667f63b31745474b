// Validates parameters of CONFIG SET without a running service.
#pragma once

#include <map>
#include <string>

#include "seshat/base/error.h"
#include "seshat/clients/service_options.h"

namespace seshat {

// What Service::SetParameters would return while a node with these options starts.
Status CheckParameters(const ServiceOptions& options,
                       const std::map<std::string, std::string>& parameters);

}  // namespace seshat
