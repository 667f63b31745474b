// The busiest and the largest keys for the console. No single command gives them, so each list
// needs the rights to the commands that would reveal the same.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "seshat/operations/console_session.h"
#include "seshat/rpc/inquiry_source.h"

namespace seshat {

// A list that the user may not see is null.
nlohmann::json ListBusiest(const ConsoleSession& session, InquirySource& inquiry);

// The state of this node's latest scan of the cluster. Parameter: start=1 begins or joins one.
ConsoleResult<nlohmann::json> ListLargest(const ConsoleSession& session, const ConsoleQuery& query,
                                          Service& service);

}  // namespace seshat
