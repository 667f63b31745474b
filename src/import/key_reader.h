// Reads keys from a running server, and passes them on as if they came from an RDB file.
#pragma once

#include <cstdint>

#include "command_list.h"
#include "server_client.h"
#include "seshat/rdb/rdb_visitor.h"

namespace seshat {

// Skips keys that do not exist. A small key is read at one instant, a large one in pages. The
// visitor may use `client`. Throws ImportFailure.
void ReadKeys(ServerClient& client, std::uint64_t database, const CommandWords& names,
              RdbVisitor& visitor);

// All libraries and keys.
void ReadServer(ServerClient& client, RdbVisitor& visitor);

}  // namespace seshat
