// What people and clients read of a command: summary, history, syntax, what it does with its keys.
//
// All of it is in command_docs.json, for every command of Redis 7.4, so that a new command needs
// a row and a function only. What a command is allowed to do is in its row (command_spec.h).
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "seshat/commands/command_inspection.h"
#include "seshat/resp/reply.h"

namespace seshat {

struct CommandDocs {
  Reply description = {};             // COMMAND DOCS: a map, without the subcommands
  std::string syntax = {};            // "key seconds [NX|XX|GT|LT]"
  Reply flags = {};                   // COMMAND INFO: a set; those that rows do not have
  Reply tips = {};                    // COMMAND INFO: a set
  Reply key_specifications = {};      // COMMAND INFO: a set of maps
  std::vector<KeyUse> key_uses = {};  // one for each specification that is about keys
};

// Empty for a command that the file does not have. `full_name` is in lower case.
const CommandDocs& DocsOf(std::string_view full_name);

}  // namespace seshat
