// The commands that a log entry or a transaction may call: those of clients, and those that nodes
// send to shards.
#pragma once

#include <string_view>

#include "seshat/commands/command_table.h"

namespace seshat {

// An internal read: CensusRequest -> CensusPage (top.proto). Needs kFeatureLevelResilient.
inline constexpr std::string_view kReadCensus = "seshat.census";

const CommandTable& DataCommandTable();

// False for the commands that only nodes send. All others have an ACL category, or subcommands.
inline bool IsCommandOfClient(const CommandSpec& spec) {
  return spec.categories != AclCategory::kNone || !spec.subcommands.empty();
}

}  // namespace seshat
