// The commands that a log entry or a transaction may call: those of clients, and those that nodes
// send to shards.
#pragma once

#include "seshat/commands/command_table.h"

namespace seshat {

const CommandTable& DataCommandTable();

}  // namespace seshat
