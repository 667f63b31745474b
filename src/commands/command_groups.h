// The rows of the command table, by the file that has their functions.
#pragma once

#include <span>

#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/redis_level.h"

namespace seshat {

// The usual flags of a row.
inline constexpr CommandFlag kReads = CommandFlag::kReadOnly;
inline constexpr CommandFlag kWrites = CommandFlag::kWrite;
inline constexpr CommandFlag kGrows = kWrites | CommandFlag::kDenyOom;
inline constexpr CommandFlag kReadsFast = kReads | CommandFlag::kFast;
inline constexpr CommandFlag kWritesFast = kWrites | CommandFlag::kFast;
inline constexpr CommandFlag kGrowsFast = kGrows | CommandFlag::kFast;
// In addition, for writes that may be in a bundle. Only kSimple ones may be in a transaction that
// is split between shards.
inline constexpr CommandFlag kTerse = CommandFlag::kSmallReply;
inline constexpr CommandFlag kSimple = kTerse | CommandFlag::kBoundedWork;

inline constexpr DataPolicy kNoEvent{.event = ""};

// The row of a command that Redis 7.0 lacks.
constexpr CommandSpec After70(CommandSpec row) {
  row.level = kFeatureLevelRedis74;
  return row;
}

std::span<const CommandSpec> BitmapCommands();
std::span<const CommandSpec> GeoCommands();
std::span<const CommandSpec> HashCommands();
std::span<const CommandSpec> HashFieldTtlCommands();
std::span<const CommandSpec> HyperLogLogCommands();
std::span<const CommandSpec> JsonReadCommands();
std::span<const CommandSpec> JsonWriteCommands();
std::span<const CommandSpec> KeyCommands();
std::span<const CommandSpec> ListCommands();
std::span<const CommandSpec> RevisionCommands();
std::span<const CommandSpec> SetCommands();
std::span<const CommandSpec> SortCommands();
std::span<const CommandSpec> SortedSetAlgebraCommands();
std::span<const CommandSpec> SortedSetCommands();
std::span<const CommandSpec> StreamCommands();
std::span<const CommandSpec> StreamGroupCommands();
std::span<const CommandSpec> StreamReferenceCommands();
std::span<const CommandSpec> StringCommands();

}  // namespace seshat
