// GroupRegistry: the groups of this node by id, and the way of peers' messages to them.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/raft/group_driver.h"

namespace seshat {

// A new group's row `snapshot`: index 0 and its first configuration (docs/formats.md).
std::string InitialSnapshotRow(const Configuration& configuration, UnixMillis created_at);

// What must outlive this node's replica of `group`, for LogStore::DropGroup: term, vote, promise,
// and where the log ended. May block.
// Pre:    no driver runs the group, and all its writes are durable.
// Errors: as GroupDriver::Open.
Result<std::string> TombstoneOf(GroupId group, LogStore& log);

// Threads: thread-safe.
class GroupRegistry {
 public:
  // Pre: no group of that id is registered.
  void Add(GroupId group, std::shared_ptr<GroupDriver> driver);
  void Remove(GroupId group);
  // Null when this node has no such group.
  std::shared_ptr<GroupDriver> Find(GroupId group) const;
  std::vector<std::pair<GroupId, std::shared_ptr<GroupDriver>>> All() const;  // ascending

  // Decodes a RaftMessageBatch payload and hands each message to its group; messages of unknown
  // groups are dropped (the group may not have been created here yet).
  // Errors: kInvalidArgument when the payload does not decode or claims another sender.
  Status Dispatch(NodeId from, const std::string& payload);

  // Stops every driver, newest first.
  void StopAll();

 private:
  using Group = std::pair<GroupId, std::shared_ptr<GroupDriver>>;

  mutable Mutex mutex_;
  // Ascending. Every message is looked up, and a tree would cost a cache miss at each level.
  std::vector<Group> groups_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
