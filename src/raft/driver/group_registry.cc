#include "seshat/raft/group_registry.h"

#include <algorithm>

#include "codec/message_codec.h"
#include "codec/state_codec.h"
#include "driver/stored_log.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"

namespace seshat {

std::string InitialSnapshotRow(const Configuration& configuration, UnixMillis created_at) {
  SnapshotDescriptor snapshot;
  snapshot.configuration = configuration;
  return EncodeSnapshotMetadata(snapshot, created_at);
}

Result<std::string> TombstoneOf(GroupId group, LogStore& log) {
  SESHAT_TRY_ASSIGN(const LogContents contents, log.Load(group));
  RestoredState restored;
  SESHAT_TRY(RestoreHardState(group, contents, restored));
  SESHAT_TRY(RestoreSnapshot(group, contents, restored));
  LogEnd end{.term = restored.snapshot.term, .index = restored.last_index};
  if (end.index > restored.snapshot.index) {
    SESHAT_TRY_ASSIGN(const std::vector<Entry> last,
                      ReadEntries(group, log, end.index, end.index.Next(), 1));
    end.term = last.front().term;
  }
  HardState state = restored.hard_state;
  state.commit = LogIndex{};
  state.dropped = std::max(state.dropped, end);
  return EncodeHardState(state);
}

void GroupRegistry::Add(GroupId group, std::shared_ptr<GroupDriver> driver) {
  MutexLock lock(mutex_);
  const auto it = std::ranges::lower_bound(groups_, group, {}, &Group::first);
  SESHAT_CHECK_MSG(it == groups_.end() || it->first != group, "the group is registered already");
  groups_.emplace(it, group, std::move(driver));
}

void GroupRegistry::Remove(GroupId group) {
  const std::shared_ptr<GroupDriver> driver = Find(group);  // freed outside the lock
  MutexLock lock(mutex_);
  std::erase_if(groups_, [&](const Group& each) { return each.first == group; });
}

std::shared_ptr<GroupDriver> GroupRegistry::Find(GroupId group) const {
  MutexLock lock(mutex_);
  const auto it = std::ranges::lower_bound(groups_, group, {}, &Group::first);
  return it == groups_.end() || it->first != group ? nullptr : it->second;
}

std::vector<std::pair<GroupId, std::shared_ptr<GroupDriver>>> GroupRegistry::All() const {
  MutexLock lock(mutex_);
  return groups_;
}

Status GroupRegistry::Dispatch(NodeId from, const std::string& payload) {
  Result<std::vector<GroupMessage>> messages = DecodeMessageBatch(payload);
  if (!messages) {
    return MakeError(ErrorCode::kInvalidArgument, std::move(messages).error().message());
  }
  for (const GroupMessage& item : *messages) {
    if (item.message.from != from) {
      return MakeError(ErrorCode::kInvalidArgument, "a message claims another sender");
    }
  }
  for (auto next = messages->begin(); next != messages->end();) {
    const GroupId group = next->group;
    std::vector<Message> run;
    for (; next != messages->end() && next->group == group; ++next) {
      run.push_back(std::move(next->message));
    }
    if (const auto driver = Find(group)) driver->OnMessages(std::move(run));
  }
  return {};
}

void GroupRegistry::StopAll() {
  const auto groups = All();
  for (auto it = groups.rbegin(); it != groups.rend(); ++it) it->second->Stop();
}

}  // namespace seshat
