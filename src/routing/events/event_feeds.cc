#include "seshat/routing/event_feeds.h"

#include <algorithm>
#include <chrono>
#include <optional>

#include "events/shard_feed.h"

namespace seshat {
namespace {

// An interest that somebody has announced counts for so long.
constexpr Duration kInterestLifetime = std::chrono::seconds(5);
constexpr Duration kInterestRenewal = std::chrono::seconds(1);
// Events stay for one to two of these: enough to give up on a replica and ask the next ones.
constexpr Duration kEventLifetime = std::chrono::seconds(10);

}  // namespace

Interest EventFeeds::InterestOfClients() const {
  if (routing_.clients.tracking.HasClients()) return Interest::kKeys;
  if (routing_.clients.subscriptions.empty()) return Interest::kReplies;
  return routing_.env.settings.keyspace_events.load() != 0 ? Interest::kKeys : Interest::kMessages;
}

// Clients that listen already began before this node knew of the shard, so they get all its events.
const std::shared_ptr<ShardFeed>& EventFeeds::FeedOf(GroupId group) {
  std::shared_ptr<ShardFeed>& feed = feeds_[group];
  if (!feed) feed = std::make_shared<ShardFeed>(routing_, lane_, group, InterestOfClients());
  return feed;
}

EventFeeds::Feeds EventFeeds::All() const {
  MutexLock lock(mutex_);
  return feeds_;
}

std::shared_ptr<ShardFeed> EventFeeds::Find(GroupId group) const {
  MutexLock lock(mutex_);
  const auto found = feeds_.find(group);
  return found == feeds_.end() ? nullptr : found->second;
}

std::shared_ptr<BlockedClients> EventFeeds::BlockedIn(GroupId group) {
  MutexLock lock(mutex_);
  const bool is_new = !feeds_.contains(group);
  std::shared_ptr<BlockedClients> blocked = FeedOf(group)->blocked();
  if (is_new) FollowShards(routing_.env.Now());
  return blocked;
}

void EventFeeds::OnWaiting(GroupId group) {
  if (const std::shared_ptr<ShardFeed> feed = Find(group)) feed->Poll();
}

void EventFeeds::AwaitChanges(GroupId group, LogIndex through, UniqueFunction<void()> done) {
  const std::shared_ptr<ShardFeed> feed = Find(group);
  if (feed == nullptr) return done();
  feed->AwaitChanges(through, std::move(done));
}

void EventFeeds::AwaitMessages(GroupId group, LogIndex through, UniqueFunction<void()> done) {
  if (routing_.clients.subscriptions.empty()) return done();
  std::shared_ptr<ShardFeed> feed = Find(group);
  if (feed == nullptr) {  // the shard is new
    {
      MutexLock lock(mutex_);
      feed = FeedOf(group);
    }
    Refresh();
  }
  feed->AwaitMessages(through, std::move(done));
}

bool EventFeeds::PrepareFor(Interest interest) {
  bool is_new = false;
  {
    MutexLock lock(mutex_);
    prepared_until_[interest] = routing_.env.Now() + kInterestLifetime;
    is_new = wanted_ < interest;
  }
  if (is_new) Refresh();
  MutexLock lock(mutex_);
  return std::ranges::all_of(feeds_,
                             [&](const auto& feed) { return feed.second->interest() >= interest; });
}

void EventFeeds::FollowShards(MonotonicTime now) {
  wanted_ = InterestOfClients();
  for (const auto& [interest, until] : prepared_until_) {
    if (now < until) wanted_ = std::max(wanted_, interest);
  }
  wants_keys_.store(wanted_ == Interest::kKeys, std::memory_order_relaxed);
  const std::map<GroupId, GroupReplica> replicas = routing_.router.Replicas();
  for (const auto& [group, replica] : replicas) {
    replica.info->clients.Store(FeedOf(group));
    replica.info->reports_keys.store(wanted_ == Interest::kKeys ||
                                     routing_.env.settings.keyspace_events.load() != 0 ||
                                     (group != kFirstDataGroup && now < others_want_keys_until_));
  }
  const std::shared_ptr<const ClusterState> state = routing_.env.Cluster();
  if (wanted_ > Interest::kReplies) {
    for (const ShardPlacement& shard : state->shards) FeedOf(shard.group);
  }
  // Not by the routing table: a replica may apply entries before the shard map is here.
  for (const auto& [group, feed] : feeds_) {
    ShardRoute route;
    route.id = group;
    if (replicas.contains(group)) route.replica = replicas.at(group);
    if (const ShardPlacement* shard = state->FindShard(group)) route.replicas = shard->replicas;
    feed->Follow(route, wanted_);
  }
}

void EventFeeds::Refresh() {
  const MonotonicTime now = routing_.env.Now();
  const std::shared_ptr<const ClusterState> state = routing_.env.Cluster();
  bool requests_keys = false;
  {
    MutexLock lock(mutex_);
    FollowShards(now);
    requests_keys =
        wanted_ == Interest::kKeys && state->shards.size() > 1 && now >= next_request_for_keys_;
    if (requests_keys) next_request_for_keys_ = now + kInterestRenewal;
  }
  // Of all nodes: each may be the next one to be polled, or get a new shard.
  if (requests_keys) {
    for (const ClusterMember& member : state->members) {
      routing_.Ask(member.id, {.wants_keys = true}, [](const std::optional<NodeAnswer>&) {});
    }
  }
  for (const auto& [group, feed] : All()) feed->Poll();
}

void EventFeeds::Tick() {
  Refresh();
  routing_.subscribers.Tick();
  const MonotonicTime now = routing_.env.Now();
  CheckForIsolation(now);
  const bool drops = now >= next_drop_;
  if (drops) next_drop_ = now + kEventLifetime;
  for (const auto& [group, replica] : routing_.router.Replicas()) {
    if (drops) replica.info->events.DropOld();
    if (replica.info->waiting_clients.load(std::memory_order_relaxed) > 0) {
      BlockedIn(group)->CheckNodes(*replica.group);
    }
  }
  const std::shared_ptr<const ClusterState> state = routing_.env.Cluster();
  const bool is_departing = IsDeparting(*state, routing_.env.options.node);
  if (!is_departing_.exchange(is_departing) && is_departing) ReleaseBlockedClients();
  for (const auto& [group, feed] : All()) {
    feed->AnswerPolls();
    if (group == kFirstDataGroup || !state->HasEnded(group)) continue;
    feed->blocked()->OnShardEnded();
    MutexLock lock(mutex_);
    feeds_.erase(group);
  }
}

// A node that is cut off cannot tell what its clients miss, and may never be told.
void EventFeeds::CheckForIsolation(MonotonicTime now) {
  const std::shared_ptr<ShardGroup> first = routing_.router.FindReplica(kFirstDataGroup).group;
  if (first == nullptr || first->Leader() != kNoNode) return isolated_at_.reset();
  if (!isolated_at_) isolated_at_ = now + kEventLifetime;
  if (now < *isolated_at_) return;
  isolated_at_ = kNever;
  routing_.clients.DisconnectSubscribers(now);
  routing_.clients.tracking.OnChanges({{{.is_flush = true}}});
}

void EventFeeds::Leave() {
  if (!is_stopping_.exchange(true)) ReleaseBlockedClients();
}

// A connection that blocks after the order has arrived sees is_leaving.
void EventFeeds::ReleaseBlockedClients() {
  for (const auto& client : routing_.clients.registry.All()) client->Give(ClientOrder::kLeaveQueue);
}

void EventFeeds::RecordKeysForOthers() {
  MutexLock lock(mutex_);
  const MonotonicTime now = routing_.env.Now();
  if (std::exchange(others_want_keys_until_, now + kInterestLifetime) <= now) FollowShards(now);
}

void EventFeeds::OnPoll(NodeId from, const EventPoll& poll,
                        UniqueFunction<void(std::string)> reply) {
  const std::shared_ptr<ShardFeed> feed = Find(poll.group);
  if (feed == nullptr) return reply("");
  if (poll.next_interest == Interest::kKeys) RecordKeysForOthers();
  feed->OnPoll(from, poll, std::move(reply));
}

}  // namespace seshat
