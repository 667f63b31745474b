// Subscriptions: which clients of this node get which messages. Source: Redis 7.0.15, pubsub.c.
#pragma once

#include <array>
#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "clients/inbox.h"
#include "seshat/base/mutex.h"
#include "seshat/resp/reply.h"

namespace seshat {

enum class ChannelKind { kChannel, kPattern, kShardChannel };
inline constexpr std::size_t kChannelKinds = 3;

// Threads: thread-safe.
class Subscriptions {
 public:
  // Pre: the client does not have it yet.
  void Add(ChannelKind kind, std::string_view name, std::shared_ptr<Inbox> inbox)
      SESHAT_EXCLUDES(mutex_);
  void Remove(ChannelKind kind, std::string_view name, const std::shared_ptr<Inbox>& inbox)
      SESHAT_EXCLUDES(mutex_);

  // How many clients get it. A client gets it once for each subscription that fits.
  std::size_t Publish(std::string_view channel, std::string_view text) SESHAT_EXCLUDES(mutex_);
  std::size_t PublishToShard(std::string_view channel, std::string_view text)
      SESHAT_EXCLUDES(mutex_);

  // Those that fit the pattern, ascending.
  std::vector<std::string> Names(ChannelKind kind, std::string_view pattern) const
      SESHAT_EXCLUDES(mutex_);
  std::size_t SubscriberCount(ChannelKind kind, std::string_view name) const
      SESHAT_EXCLUDES(mutex_);
  std::size_t size(ChannelKind kind) const SESHAT_EXCLUDES(mutex_);
  bool empty() const SESHAT_EXCLUDES(mutex_);

 private:
  using Inboxes = std::vector<std::shared_ptr<Inbox>>;
  using ByName = std::map<std::string, Inboxes, std::less<>>;

  static std::size_t Send(const Inboxes& inboxes, std::vector<Reply> message);

  mutable Mutex mutex_;
  std::array<ByName, kChannelKinds> by_name_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
