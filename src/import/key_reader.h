// Reads keys from a running server, and passes them on as if they came from an RDB file.
#pragma once

#include <cstdint>
#include <functional>

#include "command_list.h"
#include "filter/import_filter.h"
#include "import_report.h"
#include "server_client.h"
#include "seshat/rdb/rdb_visitor.h"

namespace seshat {

// Skips keys that do not exist. A small key is read at one instant, a large one in pages. The
// visitor may use `client`. Throws ImportFailure.
void ReadKeys(ServerClient& client, std::uint64_t database, const CommandWords& names,
              RdbVisitor& visitor);

// All libraries, and the keys that `filter` includes. The others are listed, and not read.
void ReadServer(ServerClient& client, const ImportFilter& filter, ImportReport& report,
                RdbVisitor& visitor, const std::function<void()>& after_page = {});

}  // namespace seshat
