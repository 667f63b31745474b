#include "seshat/routing/redirected_invalidations.h"

#include <algorithm>
#include <chrono>
#include <string>

namespace seshat {
namespace {

constexpr std::size_t kUnsentKeyBytesMax = 1 << 20;
constexpr Duration kInvalidationRetryDelay = std::chrono::milliseconds(100);
// Then the tracker is disconnected, which makes its program drop the cache.
constexpr Duration kInvalidationDelayMax = std::chrono::seconds(5);

}  // namespace

Future<std::optional<bool>> SendInvalidation(ShardCalls calls, Invalidation invalidation) {
  const std::shared_ptr<const ClusterState> state = calls.env().Cluster();
  std::optional<bool> exists = false;
  if (state->feature_level < kFeatureLevelKeptReplies) co_return exists;
  for (const ClusterMember& member : state->members) {
    if (!ClientRegistry::IsOfNode(invalidation.client, member.id)) continue;
    NodeQuestion question;
    question.invalidation = invalidation;
    const Future<std::optional<NodeAnswer>> asked = calls.Ask(member.id, std::move(question));
    const std::optional<NodeAnswer> answer = co_await asked;
    if (!answer) exists.reset();
    if (answer && answer->has_client) co_return true;
  }
  co_return exists;
}

void RedirectedInvalidations::Add(std::uint64_t tracker, Invalidation invalidation) {
  const Route route{tracker, invalidation.client};
  const auto [entry, is_new] = unsent_.try_emplace(route);
  Unsent& unsent = entry->second;
  for (const std::string& key : invalidation.keys) unsent.bytes += sizeof(std::string) + key.size();
  unsent.invalidation.keys.merge(invalidation.keys);
  unsent.invalidation.is_of_all_keys |=
      invalidation.is_of_all_keys || unsent.bytes > kUnsentKeyBytesMax;
  if (unsent.invalidation.is_of_all_keys) unsent.invalidation.keys.clear();
  if (is_new) SendAll(route);
}

Future<Reply> RedirectedInvalidations::SendAll(Route route) {
  const std::shared_ptr<RedirectedInvalidations> self = shared_from_this();
  KeyTracking& tracking = calls_.routing().clients.tracking;
  MonotonicTime gives_up_at = calls_.Now() + kInvalidationDelayMax;
  while (!calls_.is_stopping()) {
    Invalidation next = std::exchange(unsent_.at(route), {}).invalidation;
    if (next.keys.empty() && !next.is_of_all_keys) break;
    next.client = route.second;
    const auto sent = SendInvalidation(calls_, std::move(next));
    const std::optional<bool> exists = co_await sent;
    if (exists == true) {
      gives_up_at = calls_.Now() + kInvalidationDelayMax;
      continue;
    }
    if (!exists && calls_.Now() >= gives_up_at) {
      const auto tracker = calls_.routing().clients.registry.Find(route.first);
      if (tracker != nullptr) calls_.routing().clients.CloseForLostMessages(*tracker);
      break;
    }
    bool is_broken = false;
    if (exists == false || !tracking.Find(route.first, is_broken)) {
      tracking.Break(route.first, route.second);
      break;
    }
    unsent_.at(route).invalidation = {.is_of_all_keys = true};
    const MonotonicTime again = calls_.Now() + kInvalidationRetryDelay;
    co_await calls_.SleepUntil(again);
  }
  unsent_.erase(route);
  co_return Reply::Ok();
}

}  // namespace seshat
