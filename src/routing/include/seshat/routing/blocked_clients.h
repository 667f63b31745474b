// BlockedClients: this node's clients whose blocking command found nothing in a shard. They wait in
// the shard's state (apply/waiting_clients.h); their replies are events of later log entries
// (shard_feed.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/unique_function.h"
#include "seshat/keyspace/client_events.h"
#include "seshat/replica/shard_group.h"
#include "seshat/resp/reply.h"
#include "seshat/routing/io_lane.h"
#include "seshat/routing/routing.h"

namespace seshat {

// Threads: thread-safe.
class BlockedClients : public std::enable_shared_from_this<BlockedClients> {
 public:
  using OnReply = UniqueFunction<void(Reply)>;

  // `lane` sends what the shard has to be told.
  BlockedClients(Routing& routing, std::shared_ptr<IoLane> lane, GroupId group)
      : routing_(routing), lane_(std::move(lane)), group_(group) {}

  // Calls `done` once: with the reply, on any thread, or before this returns if it
  // has come already. A large reply is only announced (NoRoomFor): the caller reads it from the
  // shard, and then calls Confirm.
  void Wait(std::uint64_t number, OnReply done) SESHAT_EXCLUDES(mutex_);
  // Tells the shard, as often as it takes. kGone: no reply comes any more, and the client takes
  // nothing from others.
  void End(std::uint64_t number, WaitingEnd why) SESHAT_EXCLUDES(mutex_);
  // The shard need not keep the reply any longer.
  void Confirm(std::uint64_t number) SESHAT_EXCLUDES(mutex_);
  std::size_t size() const SESHAT_EXCLUDES(mutex_);

  // Call it a few times a second. On the leader, it confirms the clients of nodes that are alive,
  // and removes those of nodes that are silent, have restarted or are departing. May block.
  void CheckNodes(ShardGroup& group) SESHAT_EXCLUDES(mutex_);

  void OnServed(std::span<const ServedClient> clients) SESHAT_EXCLUDES(mutex_);
  // Events were missed. Clients that began to wait up to `through` may have been served by them.
  void OnRepliesLost(Revision through) SESHAT_EXCLUDES(mutex_);
  void OnShardEnded() SESHAT_EXCLUDES(mutex_);
  void OnNewTerm();

 private:
  // A node whose clients have waited in this term, as the leader knows it.
  struct WaitingNode {
    MonotonicTime heard_at = {};
    std::optional<std::uint64_t> kept_session = {};  // what the shard was told last
  };

  std::vector<NodeId> FindWaitingNodes(Term term) SESHAT_EXCLUDES(mutex_);
  void OnNodeAnswer(NodeId node, std::uint64_t first_session) SESHAT_EXCLUDES(mutex_);
  // It removes the node's clients unless the node was heard from within `timeout`.
  void DropIfSilent(NodeId node, Duration timeout) SESHAT_EXCLUDES(mutex_);
  void CheckWaiting(std::uint64_t number);
  void SendConfirmations() SESHAT_EXCLUDES(mutex_);
  void Send(std::vector<std::string> arguments);
  // Only to this node's replica, and once. After a failure, CheckNodes decides again.
  void ProposeKeepWaiting(NodeId node, std::uint64_t first_session);
  void CheckAgain(NodeId node, MonotonicTime heard_at) SESHAT_EXCLUDES(mutex_);

  Routing& routing_;  // it has this object, and exists while a callback of its Ask runs
  const std::weak_ptr<Routing> alive_ = routing_.weak_from_this();  // other callbacks must lock it
  const NodeId node_ = routing_.env.options.node;
  const std::uint64_t first_session_ = routing_.env.options.first_session;
  const std::shared_ptr<IoLane> lane_;
  const GroupId group_;

  mutable Mutex mutex_;
  std::map<std::uint64_t, OnReply> waiting_ SESHAT_GUARDED_BY(mutex_);
  // Served before the connection knew its number. The oldest go when there are too many:
  // their clients have gone.
  std::map<std::uint64_t, Reply> early_ SESHAT_GUARDED_BY(mutex_);
  std::vector<std::uint64_t> unconfirmed_ SESHAT_GUARDED_BY(mutex_);
  Revision lost_through_ SESHAT_GUARDED_BY(mutex_);
  bool has_ended_ SESHAT_GUARDED_BY(mutex_) = false;

  // On the leader.
  Term term_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime checked_at_ SESHAT_GUARDED_BY(mutex_);       // by CheckNodes
  std::uint64_t last_number_ SESHAT_GUARDED_BY(mutex_) = 0;  // nodes_ covers clients up to it
  std::map<NodeId, WaitingNode> nodes_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
