// Commands that other nodes answer without a log: the leader of a shard (NodePolicy::on_leader), or
// every node for its own clients (NodePolicy::on_each_node).
#pragma once

#include <memory>

#include "seshat/routing/shard_calls.h"

namespace seshat {

// A command at the leader. Threads: any.
struct LeaderCall {
  Arguments arguments = {};  // checked; valid only inside the call of on_leader
  NodeId asker = {};         // the node of its client
  MonotonicTime until = {};  // when to answer at the latest
  std::shared_ptr<ShardGroup> group = {};
  // Errors: kUnavailable: this node does not lead, so another may be asked; others are final.
  UniqueFunction<void(Result<Reply>)> done = {};
};

// Runs spec.node.on_leader at the leader of `group`, maybe more than once. If another node
// answers, `answered_by` gets its id.
Future<Reply> AskLeader(const ShardCalls& calls, GroupId group, const CommandSpec& spec,
                        Arguments arguments, MonotonicTime until, NodeId* answered_by = nullptr);

// Runs spec.node.on_each_node on all nodes, and combines the replies that come within a second.
// Without `awaits_others`, as in EXEC, the result is there at once and has only this node's part.
Future<Reply> AskAllNodes(const ShardCalls& calls, const CommandSpec& spec, Arguments arguments,
                          bool awaits_others = true);

}  // namespace seshat
