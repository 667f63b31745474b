#include "routing/node_survey.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "service_context.h"

namespace seshat {
namespace {

constexpr Duration kPatienceWithNode = std::chrono::seconds(1);
constexpr Duration kSurveyLifetime = std::chrono::seconds(1);
constexpr Duration kQuestionPause = std::chrono::milliseconds(40);

std::map<int, KeyCounts> KeyCountsOf(const DataGroupInfo& info) {
  std::map<int, KeyCounts> databases;
  for (std::size_t i = 0; i < info.databases.size(); ++i) {
    const KeyCounts counts{info.databases[i].key_count.load(std::memory_order_relaxed),
                           info.databases[i].volatile_count.load(std::memory_order_relaxed)};
    if (counts.all > 0) databases.emplace(static_cast<int>(i), counts);
  }
  return databases;
}

}  // namespace

void AskNode(ServiceContext& context, NodeId node, const NodeQuestion& question,
             UniqueFunction<void(std::optional<NodeAnswer>)> done) {
  if (node == context.options.node) return done(AnswerNodeQuestion(context, question));
  context.ports.transport->Call(node, CallKind::kForward, EncodeQuestion(question),
                                context.ports.clock->Now() + kPatienceWithNode,
                                [done = std::move(done)](const Result<std::string>& bytes) mutable {
                                  done(bytes ? DecodeNodeAnswer(*bytes) : std::nullopt);
                                });
}

NodeAnswer AnswerNodeQuestion(ServiceContext& context, const NodeQuestion& question) {
  NodeAnswer answer{.first_session = context.options.first_session};
  if (question.wants_script) {
    constexpr std::size_t kCommandBytesMax = 64 << 10;
    answer.script = context.running_script.Describe(context.ports.clock->Now(), kCommandBytesMax);
  }
  if (!question.wants_shards) return answer;
  for (const auto& [group, replica] : context.router.Replicas()) {
    if (!replica.group->IsLeader()) continue;
    answer.led[group] = {replica.group->GetStatus().core.term, KeyCountsOf(*replica.info)};
  }
  return answer;
}

bool HasCurrentReplica(const ShardRoute& route, NodeId self) {
  return route.replica.group != nullptr &&
         (route.id == kFirstDataGroup || std::ranges::binary_search(route.replicas, self));
}

bool NodeSurvey::IsAsOf(ServiceContext& context, MonotonicTime time) {
  {
    MutexLock lock(mutex_);
    if (as_of_ && *as_of_ >= time) return true;
  }
  Begin(context);
  return false;
}

bool NodeSurvey::IsRecent(ServiceContext& context) {
  {
    MutexLock lock(mutex_);
    if (as_of_ && context.ports.clock->Now() - ended_at_ < kSurveyLifetime) return true;
  }
  Begin(context);
  return false;
}

void NodeSurvey::Begin(ServiceContext& context) {
  const std::shared_ptr<const ClusterState> state = context.ports.cluster->Get();
  const Clock* const clock = context.ports.clock;
  std::uint64_t round = 0;
  {
    MutexLock lock(mutex_);
    if (missing_nodes_ > 0) return;
    round = ++round_;
    began_at_ = clock->Now();
    missing_nodes_ = state->members.size();
    for (const ShardPlacement& shard : state->shards) missing_shards_.insert(shard.group);
    std::erase_if(shards_, [&](const auto& shard) { return state->HasEnded(shard.first); });
    std::erase_if(silent_, [&](NodeId node) { return state->WasRemoved(node); });
  }
  for (const ClusterMember& member : state->members) {
    AskNode(context, member.id, {.wants_shards = true},
            [weak = weak_from_this(), round, node = member.id,
             clock](const std::optional<NodeAnswer>& answer) {
              if (const auto self = weak.lock()) self->OnAnswer(round, node, answer, clock->Now());
            });
  }
}

void NodeSurvey::OnAnswer(std::uint64_t round, NodeId node, const std::optional<NodeAnswer>& answer,
                          MonotonicTime now) {
  MutexLock lock(mutex_);
  silent_.erase(node);
  if (!answer) silent_.insert(node);
  if (round != round_) return;
  if (answer) {
    for (const auto& [group, shard] : answer->led) {
      Surveyed& known = shards_[group];
      if (shard.term < known.shard.term) continue;  // it has not noticed its successor yet
      known = {node, shard};
      missing_shards_.erase(group);
    }
  }
  if (missing_nodes_ == 0) return;
  if (--missing_nodes_ > 0 && !missing_shards_.empty()) return;
  for (GroupId group : std::exchange(missing_shards_, {})) shards_[group].leader = kNoNode;
  missing_nodes_ = 0;
  as_of_ = began_at_;
  ended_at_ = now;
}

void NodeSurvey::FindLeadersOn(const std::shared_ptr<ServiceContext>& context, NodeId node) {
  const MonotonicTime now = context->ports.clock->Now();
  {
    MutexLock lock(mutex_);
    std::erase_if(next_question_, [&](const auto& next) { return next.second <= now; });
    if (!next_question_.emplace(node, now + kQuestionPause).second) return;
  }
  AskNode(*context, node, {.wants_shards = true},
          [weak = std::weak_ptr(context), node](const std::optional<NodeAnswer>& answer) {
            const std::shared_ptr<ServiceContext> alive = weak.lock();
            if (alive == nullptr || !answer) return;
            for (const auto& [group, shard] : answer->led) alive->router.NoteLeader(group, node);
          });
}

NodeId NodeSurvey::LeaderOf(const ShardRoute& route, NodeId self) const {
  if (HasCurrentReplica(route, self)) return route.replica.group->Leader();
  MutexLock lock(mutex_);
  const auto known = shards_.find(route.id);
  return known == shards_.end() ? kNoNode : known->second.leader;
}

Term NodeSurvey::TermOf(const ShardRoute& route, NodeId self) const {
  if (HasCurrentReplica(route, self)) return route.replica.group->GetStatus().core.term;
  MutexLock lock(mutex_);
  const auto known = shards_.find(route.id);
  return known == shards_.end() ? Term() : known->second.shard.term;
}

std::map<int, KeyCounts> NodeSurvey::CountKeys(ServiceContext& context) const {
  const std::shared_ptr<const RoutingTable> table = context.router.Table();
  std::map<int, KeyCounts> sums;
  MutexLock lock(mutex_);
  for (const ShardRoute& route : table->shards()) {
    Surveyed known;
    // With one shard there are no surveys, and the last one is old.
    if (table->shards().size() > 1 && shards_.contains(route.id)) known = shards_.at(route.id);
    if (known.leader == kNoNode && route.replica.info != nullptr) {
      known.shard.databases = KeyCountsOf(*route.replica.info);
    }
    for (const auto& [database, counts] : known.shard.databases) {
      sums[database].all += counts.all;
      sums[database].with_expiry += counts.with_expiry;
    }
  }
  return sums;
}

bool NodeSurvey::IsSilent(NodeId node) const {
  MutexLock lock(mutex_);
  return silent_.contains(node);
}

}  // namespace seshat
