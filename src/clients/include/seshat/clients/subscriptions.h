// Subscriptions: which clients of this node get which messages. Source: Redis 7.0.15, pubsub.c
// and notify.c.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <expected>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/base/redis_mode.h"
#include "seshat/clients/inbox.h"
#include "seshat/keyspace/client_events.h"
#include "seshat/resp/reply.h"

namespace seshat {

enum class ChannelKind { kChannel, kPattern, kShardChannel };
inline constexpr std::size_t kChannelKinds = 3;

// Sentinel clients connect to whatever address a message on this channel names.
inline constexpr std::string_view kSwitchMasterChannel = "+switch-master";
// The error for PUBLISH on a channel that is reserved for the node, or nothing.
std::optional<Reply> RefusalToPublish(RedisMode mode, std::string_view channel);

// Threads: thread-safe.
class Subscriptions {
 public:
  // Pre: the client does not have it yet.
  void Add(ChannelKind kind, std::string_view name, std::shared_ptr<Inbox> inbox)
      SESHAT_EXCLUDES(mutex_);
  void Remove(ChannelKind kind, std::string_view name, const std::shared_ptr<Inbox>& inbox)
      SESHAT_EXCLUDES(mutex_);
  // Every message that Publish has counted for the client is in its inbox, and no other follows.
  void Mute(Inbox& inbox) const SESHAT_EXCLUDES(mutex_);

  // How many clients get it. A client gets it once for each subscription that fits.
  std::size_t Publish(ChannelKind kind, std::string_view channel, std::string_view text)
      SESHAT_EXCLUDES(mutex_);
  // Publishes the keyspace events of `kinds` (ParseEventKinds). Each node tells its own subscribers
  // (shard_feed.h).
  void PublishKeyEvents(std::span<const KeyChange> changes, std::uint64_t kinds)
      SESHAT_EXCLUDES(mutex_);

  // Those that fit the pattern, ascending.
  std::vector<std::string> Names(ChannelKind kind, std::string_view pattern) const
      SESHAT_EXCLUDES(mutex_);
  std::size_t SubscriberCount(ChannelKind kind, std::string_view name) const
      SESHAT_EXCLUDES(mutex_);
  std::size_t size(ChannelKind kind) const SESHAT_EXCLUDES(mutex_);
  bool empty() const SESHAT_EXCLUDES(mutex_);

 private:
  using ByName = std::map<std::string, std::vector<std::shared_ptr<Inbox>>, std::less<>>;

  mutable Mutex mutex_;
  std::array<ByName, kChannelKinds> by_name_ SESHAT_GUARDED_BY(mutex_);
};

// notify-keyspace-events as bits, or what is wrong with it in Redis's words.
std::expected<std::uint64_t, std::string_view> ParseEventKinds(std::string_view letters);
bool IsEventKind(char letter);
std::string EventKindsText(std::uint64_t kinds);

}  // namespace seshat
