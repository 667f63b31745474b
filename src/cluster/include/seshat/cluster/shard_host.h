// ShardHost: what the reconcilers and the balancer need from the service of their node.
#pragma once

#include <memory>
#include <string>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/unique_function.h"
#include "seshat/cluster/load_figures.h"
#include "seshat/resp/reply.h"

namespace seshat {

struct DataGroupInfo;
class GroupDriver;

// Threads: thread-safe.
class ShardHost {
 public:
  virtual ~ShardHost() = default;

  // Serves a data group from now on: routes to it, and expires its keys while this node leads it.
  // Call once per group, before or after driver->Start().
  virtual void AddDataGroup(GroupId group, std::shared_ptr<GroupDriver> driver,
                            std::shared_ptr<DataGroupInfo> info) = 0;
  // This node's replica is about to be stopped and dropped: requests go to the others from now on.
  virtual void RemoveDataGroup(GroupId group) = 0;
  // Of this node's replica of a shard; null: it has none.
  virtual std::shared_ptr<const DataGroupInfo> InfoOf(GroupId group) const = 0;
  // Records who leads a shard, according to another node.
  virtual void NoteLeader(GroupId group, NodeId leader) = 0;
  // The commands that this node's clients have sent since the last call.
  virtual TrafficByShard TakeTraffic() = 0;

  // Brings a command (EncodeBootstrapCluster, EncodeRegisterNode) to the system group's leader,
  // here or in one hop. `done` gets the state machine's reply, which may be an error reply.
  // Errors: kUnavailable: not applied, try again; kOutcomeUnknown.
  virtual void ProposeSystemCommand(std::string command,
                                    UniqueFunction<void(Result<Reply>)> done) = 0;
};

}  // namespace seshat
