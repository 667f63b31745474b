// A group's rows and log records on their way from its disk: to the core at the start, later to
// followers and to the state machine.
#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

#include "codec/entry_codec.h"
#include "driver/log_sizes.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/ports/log_store.h"
#include "seshat/raft/core_values.h"
#include "seshat/raft/state_machine.h"

namespace seshat {

// Each replaces its part of `restored`. Whether the parts agree is ValidateRestoredState's to say.
// Errors: kCorruption; kFailedPrecondition: of a newer version. Both name group and row.
Status RestoreHardState(GroupId group, const LogContents& contents, RestoredState& restored);
// The end of the log, too.
Status RestoreSnapshot(GroupId group, const LogContents& contents, RestoredState& restored);
// Adds the log's next record; its view lies in `value`. Errors: as above, without a place.
Result<EntryView> RestoreRecord(LogIndex index, std::string_view value, RestoredState& restored);

struct LoadedGroup {
  RestoredState restored;
  LogSizes log_sizes;
};

// All of it, checked. Every record's header is decoded: the core wants the terms, and a log that
// does not decode must stop the node now, not when a follower first asks for it.
// Errors: see GroupDriver::Open.
Result<LoadedGroup> LoadGroup(GroupId group, LogStore& log, LogIndex applied);

// The contract of LogStore::Read, decoded. Errors: also kCorruption and kFailedPrecondition, naming
// the record.
Result<std::vector<Entry>> ReadEntries(GroupId group, LogStore& log, LogIndex first, LogIndex end,
                                       std::size_t bytes_max);

// Without its commands, and without waiters.
CommittedEntry AsCommitted(Entry entry);

// Sets stamp and commands of a normal entry, views into its data.
// Errors: kCorruption, kFailedPrecondition, naming the entry.
Status DecodeCommands(GroupId group, CommittedEntry& entry);

}  // namespace seshat
