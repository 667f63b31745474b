// Who belongs to the group and who leads it: membership changes and leadership transfers. One of
// each can be in progress. Both are owned by the group's raft executor.
#pragma once

#include <optional>

#include "driver/group_context.h"

namespace seshat {

// Changes the members, through a joint configuration if the voters change.
class MemberChanger {
 public:
  explicit MemberChanger(Core& core) : core_(core) {}

  void Begin(GroupEvents::MemberChange& change, MonotonicTime now);
  // Whichever node leads when a joint configuration is committed completes the change.
  void LeaveJointIfDue(MonotonicTime now);
  // Reports the outcome of the change in progress, if it is known.
  void Poll();
  void Finish(Status outcome);

 private:
  Status Propose(const Configuration& next, MonotonicTime now);

  Core& core_;
  std::optional<GroupEvents::MemberChange> change_;
};

// Transfers leadership on request.
class LeaderTransfer {
 public:
  explicit LeaderTransfer(GroupContext& group) : group_(group) {}

  // True if a transfer has begun. The caller must then withdraw the published lease before any
  // message is sent.
  bool Begin(GroupEvents::Transfer transfer, MonotonicTime now);
  // Reports the outcome of the transfer in progress, if it is known.
  void Poll();
  void Finish(Status outcome);

 private:
  Status BeginInCore(const GroupEvents::Transfer& transfer, MonotonicTime now);

  GroupContext& group_;
  std::optional<GroupEvents::Transfer> transfer_;
};

}  // namespace seshat
