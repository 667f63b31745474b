#include "routing/redirected_invalidations.h"

#include <algorithm>
#include <chrono>
#include <string>

namespace seshat {
namespace {

constexpr std::size_t kUnsentKeyBytesMax = 1 << 20;
constexpr Duration kInvalidationRetryDelay = std::chrono::milliseconds(100);

}  // namespace

Future<std::optional<bool>> SendInvalidation(const ShardCalls& calls, Invalidation invalidation) {
  Future<std::optional<bool>> exists;
  auto done = calls.lane().Bind(PromiseOf(exists));
  const std::shared_ptr<const ClusterState> state = calls.env().Cluster();
  const auto member = std::ranges::find_if(state->members, [&](const ClusterMember& each) {
    return ClientRegistry::IsOfNode(invalidation.client, each.id);
  });
  if (member == state->members.end() || state->feature_level < kFeatureLevelKeptReplies) {
    done(std::optional(false));
    return exists;
  }
  calls.routing().Ask(member->id, {.invalidation = std::move(invalidation)},
                      [done = std::move(done)](const std::optional<NodeAnswer>& answer) mutable {
                        done(answer ? std::optional(answer->has_client) : std::nullopt);
                      });
  return exists;
}

void RedirectedInvalidations::Add(std::uint64_t tracker, Invalidation invalidation) {
  const Route route{tracker, invalidation.client};
  const auto [entry, is_new] = unsent_.try_emplace(route);
  Unsent& unsent = entry->second;
  for (const std::string& key : invalidation.keys) unsent.bytes += sizeof(std::string) + key.size();
  unsent.invalidation.keys.merge(invalidation.keys);
  unsent.invalidation.is_of_all_keys |= invalidation.is_of_all_keys || unsent.bytes > kUnsentKeyBytesMax;
  if (unsent.invalidation.is_of_all_keys) unsent.invalidation.keys.clear();
  if (is_new) SendAll(route);
}

Future<Reply> RedirectedInvalidations::SendAll(Route route) {
  const std::shared_ptr<RedirectedInvalidations> self = shared_from_this();
  KeyTracking& tracking = calls_.routing().clients.tracking;
  while (!calls_.is_stopping()) {
    Invalidation next = std::exchange(unsent_.at(route), {}).invalidation;
    if (next.keys.empty() && !next.is_of_all_keys) break;
    next.client = route.second;
    const auto sent = SendInvalidation(calls_, std::move(next));
    const std::optional<bool> exists = co_await sent;
    if (exists == true) continue;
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
