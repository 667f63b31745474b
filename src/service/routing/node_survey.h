// NodeSurvey: who leads each shard and how many keys it has, by what all nodes answer. Neither is
// in the system group, because both change too often. Nobody is asked until a client wants to know.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>

#include "routing/peer_questions.h"
#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"

namespace seshat {

struct ServiceContext;
struct ShardRoute;

// `done` runs within a second, inside the call or on any thread. Nothing: the node did not answer.
void AskNode(ServiceContext& context, NodeId node, const NodeQuestion& question,
             UniqueFunction<void(std::optional<NodeAnswer>)> done);
NodeAnswer AnswerNodeQuestion(ServiceContext& context, const NodeQuestion& question);

// Whether this node's replica of the shard keeps up with it: a learner may be far behind, and a
// replica that was removed hears nothing any more.
bool HasCurrentReplica(const ShardRoute& route, NodeId self);

// Threads: thread-safe.
class NodeSurvey : public std::enable_shared_from_this<NodeSurvey> {
 public:
  // Whether a survey has ended that began at `time` or later; the second one, whether any has ended
  // within the last second. If not, one is on its way.
  bool IsAsOf(ServiceContext& context, MonotonicTime time) SESHAT_EXCLUDES(mutex_);
  bool IsRecent(ServiceContext& context) SESHAT_EXCLUDES(mutex_);
  // Asks `node` which shards it leads, and tells the router. Does nothing if it was just asked.
  void FindLeadersOn(const std::shared_ptr<ServiceContext>& context, NodeId node)
      SESHAT_EXCLUDES(mutex_);

  // By this node's current replica, else by the last survey. kNoNode, 0: unknown.
  NodeId LeaderOf(const ShardRoute& route, NodeId self) const SESHAT_EXCLUDES(mutex_);
  Term TermOf(const ShardRoute& route, NodeId self) const SESHAT_EXCLUDES(mutex_);
  // Of the whole cluster, by database. A shard without a leader counts as this node last knew it.
  std::map<int, KeyCounts> CountKeys(ServiceContext& context) const SESHAT_EXCLUDES(mutex_);
  // Whether it failed to answer the last time.
  bool IsSilent(NodeId node) const SESHAT_EXCLUDES(mutex_);

 private:
  struct Surveyed {
    NodeId leader = {};
    LedShard shard = {};
  };

  void Begin(ServiceContext& context) SESHAT_EXCLUDES(mutex_);
  void OnAnswer(std::uint64_t round, NodeId node, const std::optional<NodeAnswer>& answer,
                MonotonicTime now) SESHAT_EXCLUDES(mutex_);

  mutable Mutex mutex_;
  std::map<GroupId, Surveyed> shards_ SESHAT_GUARDED_BY(mutex_);
  std::set<NodeId> silent_ SESHAT_GUARDED_BY(mutex_);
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
