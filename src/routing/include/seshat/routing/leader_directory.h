// LeaderDirectory: who leads each shard, and how many keys it has. Neither is in the system group,
// because both change too often.
//
// This node's replica knows best. For other shards there is what replies and the balancer have
// said, and a survey of all nodes, which runs only when clients need it.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <tuple>

#include "seshat/base/mutex.h"
#include "seshat/routing/master_map.h"
#include "seshat/routing/peer_messages.h"
#include "seshat/routing/router.h"

namespace seshat {

struct Routing;

// Threads: thread-safe. Lifetime: a member of `routing`.
class LeaderDirectory {
 public:
  explicit LeaderDirectory(Routing& routing) : routing_(routing) {}

  // Where to send a request. kNoNode: unknown.
  NodeId LeaderOf(GroupId group) const SESHAT_EXCLUDES(mutex_);
  // What to tell a client; never a node that missed the last survey. kNoNode, 0: unknown.
  NodeId LeaderForClients(const ShardRoute& route) const SESHAT_EXCLUDES(mutex_);
  Term TermOf(const ShardRoute& route) const SESHAT_EXCLUDES(mutex_);
  // For RedisMode::kCluster, in which surveys run all the time.
  std::shared_ptr<const MasterMap> Masters() SESHAT_EXCLUDES(mutex_);
  // Of the shards that have `slots`, by database. A shard without a leader counts as this node last
  // knew it.
  std::map<int, KeyCounts> CountKeys(const SlotSet& slots) const SESHAT_EXCLUDES(mutex_);
  // Whether it missed the last survey.
  bool IsSilent(NodeId node) const SESHAT_EXCLUDES(mutex_);

  void Note(GroupId group, NodeId leader) SESHAT_EXCLUDES(mutex_);
  // Asks `node` which shards it leads. Does nothing if it was just asked.
  void FindLeadersOn(NodeId node) SESHAT_EXCLUDES(mutex_);
  // Whether a survey has ended that began at `time` or later; the second one, whether any has ended
  // within the last second. If not, one is on its way.
  bool IsSurveyedSince(MonotonicTime time) SESHAT_EXCLUDES(mutex_);
  bool IsRecentlySurveyed() SESHAT_EXCLUDES(mutex_);
  void ForgetEndedShards() SESHAT_EXCLUDES(mutex_);

  // The shards that this node leads, for the surveys of others.
  std::map<GroupId, LedShard> LedHere() const;

 private:
  struct Entry {
    NodeId leader = {};
    LedShard surveyed = {};
    bool is_surveyed = false;  // a leader answered the last survey
  };

  void BeginSurvey() SESHAT_EXCLUDES(mutex_);
  void OnAnswer(std::uint64_t round, NodeId node, const std::optional<NodeAnswer>& answer)
      SESHAT_EXCLUDES(mutex_);

  Routing& routing_;

  mutable Mutex mutex_;
  std::map<GroupId, Entry> shards_ SESHAT_GUARDED_BY(mutex_);
  std::set<NodeId> silent_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t silence_changes_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::shared_ptr<const MasterMap> masters_ SESHAT_GUARDED_BY(mutex_);
  // What it was made from: the version of the cluster's state, silence_changes_, the only master.
  std::tuple<std::uint64_t, std::uint64_t, NodeId> masters_source_ SESHAT_GUARDED_BY(mutex_);
  std::map<NodeId, MonotonicTime> next_question_ SESHAT_GUARDED_BY(mutex_);  // of FindLeadersOn
  // Of the last survey that has ended.
  std::optional<MonotonicTime> as_of_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime ended_at_ SESHAT_GUARDED_BY(mutex_);
  // Of the one on its way. It ends when no node or no shard is missing.
  std::uint64_t round_ SESHAT_GUARDED_BY(mutex_) = 0;
  MonotonicTime began_at_ SESHAT_GUARDED_BY(mutex_);
  std::size_t missing_nodes_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::set<GroupId> missing_shards_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
