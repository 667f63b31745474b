// PreloadReceiver: a founder's side of a split. It writes the new shard's first state to the disk
// while the shard does not run. Source: docs/design.md#moving-slots.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>

#include "seshat/base/unique_function.h"
#include "seshat/cluster/replica_steward.h"
#include "seshat/raft/group_preload.h"

namespace seshat {

// Threads: owned by the steward's executor. Rows are written on the snapshot worker.
class PreloadReceiver : public std::enable_shared_from_this<PreloadReceiver> {
 public:
  using Replier = UniqueFunction<void(std::string)>;

  PreloadReceiver(NodeId node, ReplicaStewardPorts ports) : node_(node), ports_(std::move(ports)) {}

  // Pre: the log store has the groups that `state` wants preloaded here.
  void OnCall(const ClusterState& state, std::string request, Replier reply);
  // Discards the rows of the splits that `state` no longer wants preloaded here.
  void DropOutdated(const ClusterState& state);
  // The group must be neither opened nor dropped meanwhile.
  bool IsInstalling(GroupId group) const { return installing_.contains(group); }

 private:
  // Null unless `state` wants this attempt preloaded here.
  const SlotMove* FindMove(const ClusterState& state, const PreloadId& id) const;
  void Open(const PreloadRequest& request, Replier reply);
  void Write(std::shared_ptr<PreloadReader> reader, std::string request, Replier reply);
  void Install(PreloadReader& reader, Replier reply);
  void Drop(GroupId group);
  Status CheckRoom() const;

  const NodeId node_;
  const ReplicaStewardPorts ports_;
  std::map<GroupId, std::shared_ptr<PreloadReader>> readers_;
  std::multiset<GroupId> installing_;
};

}  // namespace seshat
