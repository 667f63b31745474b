// Reads a value of any type page by page, for the console's key browser.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>

#include "seshat/operations/console_session.h"

namespace seshat {

// The page at the query's cursor, with the value's "length" and the "next" cursor. Strings and JSON
// documents have "text"; collections have "rows" of excerpts. `type`: as TYPE names it.
// The cost does not depend on the value's length, except that JSON is read whole at `path`.
ConsoleResult<nlohmann::json> ReadValuePage(ConsoleSession& session, const std::string& key,
                                            std::string_view type, const ConsoleQuery& query);

}  // namespace seshat
