#include "clients/subscriptions.h"

#include <algorithm>
#include <utility>

#include "seshat/base/check.h"
#include "seshat/base/glob_pattern.h"

namespace seshat {

void Subscriptions::Add(ChannelKind kind, std::string_view name, std::shared_ptr<Inbox> inbox) {
  MutexLock lock(mutex_);
  by_name_[static_cast<std::size_t>(kind)][std::string(name)].push_back(std::move(inbox));
}

void Subscriptions::Remove(ChannelKind kind, std::string_view name,
                           const std::shared_ptr<Inbox>& inbox) {
  MutexLock lock(mutex_);
  ByName& names = by_name_[static_cast<std::size_t>(kind)];
  const auto found = names.find(name);
  SESHAT_CHECK(found != names.end());
  std::erase(found->second, inbox);
  if (found->second.empty()) names.erase(found);
}

std::size_t Subscriptions::Send(const Inboxes& inboxes, std::vector<Reply> message) {
  const auto shared = std::make_shared<const Reply>(Reply::Push(std::move(message)));
  for (const std::shared_ptr<Inbox>& inbox : inboxes) inbox->Put(shared);
  return inboxes.size();
}

std::size_t Subscriptions::Publish(std::string_view channel, std::string_view text) {
  const Reply name = Reply::Bulk(std::string(channel));
  const Reply body = Reply::Bulk(std::string(text));
  std::size_t receivers = 0;
  MutexLock lock(mutex_);
  const ByName& channels = by_name_[static_cast<std::size_t>(ChannelKind::kChannel)];
  if (const auto found = channels.find(channel); found != channels.end()) {
    receivers += Send(found->second, {Reply::Bulk("message"), name, body});
  }
  for (const auto& [pattern, inboxes] : by_name_[static_cast<std::size_t>(ChannelKind::kPattern)]) {
    if (!MatchesGlob(pattern, channel, LetterCase::kExact)) continue;
    receivers += Send(inboxes, {Reply::Bulk("pmessage"), Reply::Bulk(pattern), name, body});
  }
  return receivers;
}

std::size_t Subscriptions::PublishToShard(std::string_view channel, std::string_view text) {
  MutexLock lock(mutex_);
  const ByName& channels = by_name_[static_cast<std::size_t>(ChannelKind::kShardChannel)];
  const auto found = channels.find(channel);
  if (found == channels.end()) return 0;
  return Send(found->second, {Reply::Bulk("smessage"), Reply::Bulk(std::string(channel)),
                              Reply::Bulk(std::string(text))});
}

std::vector<std::string> Subscriptions::Names(ChannelKind kind, std::string_view pattern) const {
  MutexLock lock(mutex_);
  std::vector<std::string> names;
  for (const auto& [name, inboxes] : by_name_[static_cast<std::size_t>(kind)]) {
    if (MatchesGlob(pattern, name, LetterCase::kExact)) names.push_back(name);
  }
  return names;
}

std::size_t Subscriptions::SubscriberCount(ChannelKind kind, std::string_view name) const {
  MutexLock lock(mutex_);
  const ByName& names = by_name_[static_cast<std::size_t>(kind)];
  const auto found = names.find(name);
  return found == names.end() ? 0 : found->second.size();
}

std::size_t Subscriptions::size(ChannelKind kind) const {
  MutexLock lock(mutex_);
  return by_name_[static_cast<std::size_t>(kind)].size();
}

bool Subscriptions::empty() const {
  MutexLock lock(mutex_);
  return std::ranges::all_of(by_name_, [](const ByName& names) { return names.empty(); });
}

}  // namespace seshat
