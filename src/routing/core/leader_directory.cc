#include "seshat/routing/leader_directory.h"

#include <chrono>
#include <functional>
#include <memory>
#include <utility>

#include "seshat/routing/routing.h"

namespace seshat {
namespace {

constexpr Duration kSurveyLifetime = std::chrono::seconds(1);
constexpr Duration kQuestionPause = std::chrono::milliseconds(40);

std::map<int, KeyCounts> KeyCountsOf(const DataGroupInfo& info) {
  std::map<int, KeyCounts> databases;
  for (std::size_t i = 0; i < info.databases.size(); ++i) {
    const DataGroupInfo::Database& database = info.databases[i];
    const KeyCounts counts{database.key_count.load(std::memory_order_relaxed),
                           database.volatile_count.load(std::memory_order_relaxed),
                           database.volatile_hash_count.load(std::memory_order_relaxed)};
    if (counts.all > 0) databases.emplace(static_cast<int>(i), counts);
  }
  return databases;
}

}  // namespace

NodeId LeaderDirectory::LeaderOf(GroupId group) const {
  const std::shared_ptr<ShardGroup> replica = routing_.router.FindReplica(group).group;
  const NodeId followed = replica == nullptr ? kNoNode : replica->Leader();
  const MutexLock lock(mutex_);
  return followed != kNoNode || !shards_.contains(group) ? followed : shards_.at(group).leader;
}

NodeId LeaderDirectory::LeaderForClients(const ShardRoute& route) const {
  if (HasCurrentReplica(route, routing_.env.options.node)) return route.replica.group->Leader();
  const MutexLock lock(mutex_);
  const NodeId leader = shards_.contains(route.id) ? shards_.at(route.id).leader : kNoNode;
  return silent_.contains(leader) ? kNoNode : leader;
}

Term LeaderDirectory::TermOf(const ShardRoute& route) const {
  if (HasCurrentReplica(route, routing_.env.options.node))
    return route.replica.group->GetStatus().core.term;
  const MutexLock lock(mutex_);
  return shards_.contains(route.id) ? shards_.at(route.id).surveyed.term : Term();
}

std::shared_ptr<const MasterMap> LeaderDirectory::Masters() {
  const Environment& env = routing_.env;
  const std::uint64_t version = env.ports.cluster->version();
  const std::shared_ptr<const RoutingTable> table = routing_.router.Table();
  const ClusterState& state = table->state();
  NodeId only_master = table->shards().size() == 1 ? LeaderForClients(table->shards()[0]) : kNoNode;
  const MutexLock lock(mutex_);
  // While there is no leader, any node keeps the commands until there is one.
  if (state.FindMember(only_master) == nullptr || silent_.contains(only_master)) {
    only_master = env.options.node;
  }
  const std::tuple source(version, silence_changes_, only_master);
  if (masters_ == nullptr || masters_source_ != source) {
    masters_ = std::make_shared<const MasterMap>(state, silent_, only_master, masters_.get());
    masters_source_ = source;
  }
  return masters_;
}

std::map<int, KeyCounts> LeaderDirectory::CountKeys(const SlotSet& slots) const {
  const std::shared_ptr<const RoutingTable> table = routing_.router.Table();
  std::map<int, KeyCounts> sums;
  const MutexLock lock(mutex_);
  for (const ShardRoute& route : table->shards()) {
    if (!slots.Contains(table->state().FindShard(route.id)->slots)) continue;
    Entry known;
    // With one shard, INFO does not wait for a survey.
    if (table->shards().size() > 1 && shards_.contains(route.id)) known = shards_.at(route.id);
    if (!known.is_surveyed && route.replica.info != nullptr) {
      known.surveyed.databases = KeyCountsOf(*route.replica.info);
    }
    for (const auto& [database, counts] : known.surveyed.databases) {
      sums[database].all += counts.all;
      sums[database].with_expiry += counts.with_expiry;
      sums[database].with_field_ttls += counts.with_field_ttls;
    }
  }
  return sums;
}

bool LeaderDirectory::IsSilent(NodeId node) const {
  const MutexLock lock(mutex_);
  return silent_.contains(node);
}

void LeaderDirectory::Note(GroupId group, NodeId leader) {
  const MutexLock lock(mutex_);
  shards_[group].leader = leader;
}

void LeaderDirectory::FindLeadersOn(NodeId node) {
  const MonotonicTime now = routing_.env.Now();
  {
    const MutexLock lock(mutex_);
    std::erase_if(next_question_, [&](const auto& next) { return next.second <= now; });
    if (!next_question_.emplace(node, now + kQuestionPause).second) return;
  }
  routing_.Ask(node, {.wants_shards = true}, [this, node](const std::optional<NodeAnswer>& answer) {
    if (!answer) return;
    for (const auto& [group, shard] : answer->led) Note(group, node);
  });
}

bool LeaderDirectory::IsSurveyedSince(MonotonicTime time) {
  {
    const MutexLock lock(mutex_);
    if (as_of_ && *as_of_ >= time) return true;
  }
  BeginSurvey();
  return false;
}

bool LeaderDirectory::IsRecentlySurveyed() {
  {
    const MutexLock lock(mutex_);
    if (as_of_ && routing_.env.Now() - ended_at_ < kSurveyLifetime) return true;
  }
  BeginSurvey();
  return false;
}

void LeaderDirectory::ForgetEndedShards() {
  const std::shared_ptr<const ClusterState> state = routing_.env.Cluster();
  const MutexLock lock(mutex_);
  std::erase_if(shards_, [&](const auto& shard) { return state->HasEnded(shard.first); });
}

std::map<GroupId, LedShard> LeaderDirectory::LedHere() const {
  std::map<GroupId, LedShard> led;
  for (const auto& [group, replica] : routing_.router.Replicas()) {
    if (!replica.group->IsLeader()) continue;
    led[group] = {replica.group->GetStatus().core.term, KeyCountsOf(*replica.info)};
  }
  return led;
}

void LeaderDirectory::BeginSurvey() {
  const std::shared_ptr<const ClusterState> state = routing_.env.Cluster();
  std::uint64_t round = 0;
  {
    const MutexLock lock(mutex_);
    if (missing_nodes_ > 0) return;
    round = ++round_;
    began_at_ = routing_.env.Now();
    missing_nodes_ = state->members.size();
    for (const ShardPlacement& shard : state->shards) missing_shards_.insert(shard.group);
    std::erase_if(silent_, [&](NodeId node) { return state->WasRemoved(node); });
  }
  for (const ClusterMember& member : state->members) {
    routing_.Ask(member.id, {.wants_shards = true},
                 std::bind_front(&LeaderDirectory::OnAnswer, this, round, member.id));
  }
}

void LeaderDirectory::OnAnswer(std::uint64_t round, NodeId node,
                               const std::optional<NodeAnswer>& answer) {
  const MutexLock lock(mutex_);
  if (answer ? silent_.erase(node) > 0 : silent_.insert(node).second) ++silence_changes_;
  if (round != round_) return;
  if (answer) {
    for (const auto& [group, shard] : answer->led) {
      Entry& known = shards_[group];
      if (shard.term < known.surveyed.term) continue;  // it has not noticed its successor yet
      known = {.leader = node, .surveyed = shard, .is_surveyed = true};
      missing_shards_.erase(group);
    }
  }
  if (missing_nodes_ == 0) return;
  if (--missing_nodes_ > 0 && !missing_shards_.empty()) return;
  for (const GroupId group : std::exchange(missing_shards_, {})) {
    shards_[group] = {.surveyed = shards_[group].surveyed};
  }
  missing_nodes_ = 0;
  as_of_ = began_at_;
  ended_at_ = routing_.env.Now();
}

}  // namespace seshat
