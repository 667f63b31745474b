#include "handlers/replication_report.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "seshat/clients/command_text.h"

namespace seshat {
namespace {

// The node itself if it is a master. kNoNode: it is a replica that has lost its master.
NodeId MasterOfNode(const Subsystems& node, NodeId id) {
  switch (node.env.options.redis_mode) {
    case RedisMode::kHybrid:
      return node.env.options.node;
    case RedisMode::kStandalone:
      return id;
    case RedisMode::kSentinel: {
      const SentinelView view = node.sentinel->Look();
      return view.is_down ? kNoNode : view.master.id;
    }
    case RedisMode::kCluster:
      return node.routing->leaders.Masters()->OfNode(id);
  }
  return id;
}

// Clients such as Redisson pass the number of listed replicas to WAIT, which counts in the shard
// with the fewest. `followers` are those of shard 1, which is on every node.
std::size_t CountForWait(const ClusterState& state, NodeId self,
                         const std::vector<FollowerStatus>& followers) {
  const auto is_up = [&](NodeId node) {
    const auto follower = std::ranges::find(followers, node, &FollowerStatus::id);
    return node == self || (follower != followers.end() && follower->recently_active);
  };
  std::ptrdiff_t copies = std::ssize(followers) + 1;
  for (const ShardPlacement& shard : state.shards) {
    if (!shard.slots.empty())
      copies = std::min(copies, std::ranges::count_if(shard.replicas, is_up));
  }
  return static_cast<std::size_t>(std::max<std::ptrdiff_t>(copies - 1, 0));
}

}  // namespace

ReplicationPicture TakeReplicationPicture(const Subsystems& node) {
  ReplicationPicture picture;
  const std::shared_ptr<const RoutingTable> table = node.routing->router.Table();
  const NodeId self = node.env.options.node;
  if (const NodeId master = MasterOfNode(node, self); master != self) {
    const ClusterMember* const member = table->state().FindMember(master);
    picture.is_linked = member != nullptr;
    picture.master = picture.is_linked ? SplitHostPort(member->client_address) : HostPort{"?", 0};
  }
  const ShardRoute* const route = table->FindGroup(kFirstDataGroup);
  if (route == nullptr || route->replica.group == nullptr) return picture;
  const GroupStatus status = route->replica.group->GetStatus();
  picture.offset = status.applied_index.value();
  const MonotonicTime now = node.env.Now();
  const std::size_t count_max = CountForWait(table->state(), self, status.core.followers);
  for (const FollowerStatus& follower : status.core.followers) {
    if (picture.replicas.size() == count_max) break;
    const ClusterMember* const member = table->state().FindMember(follower.id);
    if (member == nullptr || !follower.recently_active) continue;
    if (MasterOfNode(node, follower.id) != self) continue;
    picture.replicas.push_back(
        {.address = SplitHostPort(member->client_address),
         .is_online = follower.state != FollowerStatus::State::kSnapshot,
         // What is not committed yet counts for nobody.
         .offset = std::min(picture.offset, follower.match.value()),
         .lag_seconds = (now - follower.last_contact) / std::chrono::seconds(1)});
  }
  return picture;
}

Reply TellRole(Session& session, Arguments /*arguments*/) {
  if (session.talks_to_sentinel) {
    return Reply::Array({Reply::Bulk("sentinel"),
                         Reply::Array({Reply::Bulk(session.node->env.options.sentinel_name)})});
  }
  const ReplicationPicture picture = TakeReplicationPicture(*session.node);
  if (picture.master) {
    return Reply::Array({Reply::Bulk("slave"), Reply::Bulk(picture.master->host),
                         Reply::Integer(picture.master->port),
                         Reply::Bulk(picture.is_linked ? "connected" : "connect"),
                         IntegerReply(picture.offset)});
  }
  std::vector<Reply> replicas;
  for (const ReplicaPicture& replica : picture.replicas) {
    if (!replica.is_online) continue;  // as Redis has it
    replicas.push_back(Reply::Array({Reply::Bulk(replica.address.host),
                                     Reply::Bulk(std::to_string(replica.address.port)),
                                     Reply::Bulk(std::to_string(replica.offset))}));
  }
  return Reply::Array(
      {Reply::Bulk("master"), IntegerReply(picture.offset), Reply::Array(std::move(replicas))});
}

}  // namespace seshat
