// While expiry is held, the data belongs to an import, and other clients cannot change it. That is
// why a cutover need not compare all keys. Source: docs/design.md#held-expiry.
#pragma once

#include "seshat/apply/data_command.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/resp/reply.h"

namespace seshat {

// Each transaction of the importer watches its checkpoint.
bool IsOfImporter(const DataCommand& command);
// Whether the command or transaction must be refused, with FencedReply.
bool IsFenced(const DataCommand& command, const Keyspace& rows);
Reply FencedReply();

}  // namespace seshat
