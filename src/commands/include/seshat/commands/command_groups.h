// The rows of the command table, by the file that has their functions.
#pragma once

#include <span>

#include "seshat/commands/command_spec.h"

namespace seshat {

std::span<const CommandSpec> BitmapCommands();
std::span<const CommandSpec> DumpCommands();
std::span<const CommandSpec> GeoCommands();
std::span<const CommandSpec> HashCommands();
std::span<const CommandSpec> HyperLogLogCommands();
std::span<const CommandSpec> KeyCommands();
std::span<const CommandSpec> ListCommands();
// Not among DataCommands(): the others of MEMORY are about a node, and the service has them all.
std::span<const CommandSpec> MemoryUsageCommands();
std::span<const CommandSpec> RevisionCommands();
std::span<const CommandSpec> SetCommands();
std::span<const CommandSpec> SlotCommands();  // the service has the rest of CLUSTER
std::span<const CommandSpec> SortCommands();
std::span<const CommandSpec> SortedSetAlgebraCommands();
std::span<const CommandSpec> SortedSetCommands();
std::span<const CommandSpec> SortedSetRangeCommands();
std::span<const CommandSpec> StreamCommands();
std::span<const CommandSpec> StreamGroupCommands();
std::span<const CommandSpec> StreamPendingCommands();
std::span<const CommandSpec> StreamReadingCommands();
std::span<const CommandSpec> StringCommands();

}  // namespace seshat
