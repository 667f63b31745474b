// What COMMAND, its subcommands and every HELP answer about the commands of a table.
//
// The functions take the arguments as the client sent them, in the number that the row allows.
#pragma once

#include <string_view>
#include <vector>

#include "seshat/commands/command_spec.h"
#include "seshat/commands/command_table.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"

namespace seshat {

Reply CountCommands(const CommandTable& table, Arguments arguments);     // COMMAND COUNT
Reply DescribeCommands(const CommandTable& table, Arguments arguments);  // COMMAND, COMMAND INFO
Reply DocumentCommands(const CommandTable& table, Arguments arguments);  // COMMAND DOCS
Reply ListCommands(const CommandTable& table, Arguments arguments);      // COMMAND LIST
Reply ListCategories(const CommandTable& table, Arguments arguments);    // ACL CAT
// COMMAND GETKEYS and COMMAND GETKEYSANDFLAGS
Reply FindKeysOfCommand(const CommandTable& table, Arguments arguments);
Reply FindKeysAndFlagsOfCommand(const CommandTable& table, Arguments arguments);
// Of the command that is called: COMMAND HELP, CLIENT HELP...
Reply HelpWithSubcommands(const CommandTable& table, Arguments arguments);
// The same as a DataFunction, for one of DataCommands().
Reply DataCommandHelp(Transaction& txn, Arguments arguments);

// All of a command's categories: those that its row names and those that follow from its flags.
// Source: Redis 7.0's rules for implicit categories.
AclCategory CategoriesOf(const CommandSpec& spec);
// "read" for kRead; nothing for a name that is none, in any letter case.
AclCategory CategoryNamed(std::string_view name);

// All commands of Redis 7.0, ascending, also those that do not exist here.
std::vector<std::string_view> RedisCommands();

struct UsedKey {
  std::string_view key = {};
  KeyUse use = {};
};
// Lifetime: of the arguments.
std::vector<UsedKey> UsedKeysOf(const CommandSpec& spec, Arguments call);

}  // namespace seshat
