// A group's rows and log records on their way from its disk: to the core at the start, later to
// followers and to the state machine.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string_view>
#include <vector>

#include "codec/entry_codec.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/ports/log_store.h"
#include "seshat/raft/core_values.h"
#include "seshat/raft/state_machine.h"

namespace seshat {

// How many bytes a group's log records take, and where its newest so many bytes begin.
// Threads: owned by the group's raft executor.
class LogSizes {
 public:
  // A log whose next record is `next`.
  explicit LogSizes(LogIndex next = LogIndex(1)) : first_(next) {}

  void Append(std::size_t bytes);
  // Records from `index` on are gone.
  void TruncateFrom(LogIndex index);
  // Records before `index` are gone, all of them at the most.
  void CutBefore(LogIndex index);

  LogIndex first() const { return first_; }
  std::uint64_t total() const { return total_; }
  // Of the records from `index` on.
  std::uint64_t BytesFrom(LogIndex index) const;
  // The lowest index such that the records from it on take no more than `bytes_max`.
  LogIndex TailStart(std::uint64_t bytes_max) const;

 private:
  LogIndex first_;
  // Four bytes a record: the log's own bounds keep them few enough.
  std::deque<std::uint32_t> sizes_;
  std::uint64_t total_ = 0;
};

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
