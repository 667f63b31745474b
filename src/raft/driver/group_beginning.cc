#include "seshat/raft/group_beginning.h"

#include <utility>
#include <vector>

#include "codec/state_codec.h"
#include "driver/stored_log.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

constexpr std::size_t kApplyBytes = std::size_t{4} << 20;

}  // namespace

GroupBeginning BeginBehind(LogIndex applied, Term highest, const Configuration& members,
                           UnixMillis now) {
  GroupBeginning beginning;
  beginning.index = applied.Next();
  beginning.term = Term(highest.value() + 1);
  beginning.snapshot_row = EncodeSnapshotMetadata(
      {.index = beginning.index, .term = beginning.term, .configuration = members}, now);
  beginning.state_row =
      EncodeHardState({.term = beginning.term, .vote = kNoNode, .commit = beginning.index});
  return beginning;
}

std::string BackupMetadata(const StateFacts& facts, UnixMillis moment) {
  SnapshotDescriptor described{.index = facts.index, .term = facts.term, .configuration = {}};
  described.key_count = facts.key_count;
  described.digest = facts.digest;
  return EncodeSnapshotMetadata(described, moment);
}

Status ReplayEntries(GroupId group, std::vector<Entry> entries, StateMachine& machine) {
  std::vector<CommittedEntry> committed;
  for (Entry& entry : entries) committed.push_back(AsCommitted(std::move(entry)));
  for (CommittedEntry& entry : committed) SESHAT_TRY(DecodeCommands(group, entry));
  return machine.Apply(std::move(committed));
}

Result<Term> ReplayLog(GroupId group, LogStore& log, StateMachine& machine) {
  SESHAT_TRY_ASSIGN(const LoadedGroup loaded, LoadGroup(group, log, machine.AppliedIndex()));
  const RestoredState& restored = loaded.restored;
  const LogIndex end = restored.last_index.Next();
  for (LogIndex next = machine.AppliedIndex().Next(); next < end;) {
    SESHAT_TRY_ASSIGN(std::vector<Entry> entries, ReadEntries(group, log, next, end, kApplyBytes));
    next = entries.back().index.Next();
    SESHAT_TRY(ReplayEntries(group, std::move(entries), machine));
  }
  return restored.hard_state.term;
}

}  // namespace seshat
