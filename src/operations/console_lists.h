// The replies of SLOWLOG GET and CLIENT LIST as the console's JSON.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "seshat/resp/reply.h"

namespace seshat {

nlohmann::json SlowLogJson(const Reply& reply);
// Lists only the most recently active clients, and counts all.
nlohmann::json ClientListJson(const Reply& reply);

}  // namespace seshat
