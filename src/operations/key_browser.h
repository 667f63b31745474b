// The console's key browser: searches keys, and describes one, with read-only commands.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "seshat/operations/console_session.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {

// A page of the keys that match and that the user may access. It ends early if the search takes
// long, so even an empty page may have a next one. Parameters: db, pattern, type, cursor.
ConsoleResult<nlohmann::json> SearchKeys(ConsoleSession& session, const ConsoleQuery& query,
                                         const v1::StatusReport& status);

// A key's type, TTL, size and shard, and a page of its value. Parameters: db, key, cursor, path.
ConsoleResult<nlohmann::json> BrowseKey(ConsoleSession& session, const ConsoleQuery& query,
                                        const v1::StatusReport& status);

}  // namespace seshat
