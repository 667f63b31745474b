#include "seshat/clients/subscriptions.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "seshat/base/check.h"
#include "seshat/base/glob_pattern.h"

namespace seshat {
namespace {

// The classes of keyspace events. A letter's place is its bit. In Redis's order, which CONFIG GET
// shows.
constexpr std::string_view kLetters = "g$lshzxetdnKEm";
constexpr std::string_view kAll = "g$lshzxetd";

constexpr std::uint64_t BitsOf(std::string_view letters) {
  std::uint64_t bits = 0;
  for (char letter : letters) bits |= std::uint64_t{1} << kLetters.find(letter);
  return bits;
}

std::size_t SendToAll(const std::vector<std::shared_ptr<Inbox>>& inboxes,
                      std::vector<Reply> message) {
  const auto shared = std::make_shared<const Reply>(Reply::Push(std::move(message)));
  std::size_t receivers = 0;
  for (const std::shared_ptr<Inbox>& inbox : inboxes) {
    if (inbox->is_muted()) continue;
    inbox->Put(shared);
    ++receivers;
  }
  return receivers;
}

}  // namespace

std::optional<Reply> RefusalToPublish(RedisMode mode, std::string_view channel) {
  if (mode != RedisMode::kSentinel || channel != kSwitchMasterChannel) return std::nullopt;
  return Reply::Error("ERR this channel is reserved for the events of Sentinel");
}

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

void Subscriptions::Mute(Inbox& inbox) const {
  MutexLock lock(mutex_);
  inbox.Mute();
}

std::size_t Subscriptions::Publish(ChannelKind kind, std::string_view channel,
                                   std::string_view text) {
  const Reply name = Reply::Bulk(std::string(channel));
  const Reply body = Reply::Bulk(std::string(text));
  const bool is_for_shard = kind == ChannelKind::kShardChannel;
  std::size_t receivers = 0;
  MutexLock lock(mutex_);
  const ByName& channels = by_name_[static_cast<std::size_t>(kind)];
  if (const auto found = channels.find(channel); found != channels.end()) {
    receivers +=
        SendToAll(found->second, {Reply::Bulk(is_for_shard ? "smessage" : "message"), name, body});
  }
  if (is_for_shard) return receivers;  // patterns do not apply
  for (const auto& [pattern, inboxes] : by_name_[static_cast<std::size_t>(ChannelKind::kPattern)]) {
    if (!MatchesGlob(pattern, channel, LetterCase::kExact)) continue;
    receivers += SendToAll(inboxes, {Reply::Bulk("pmessage"), Reply::Bulk(pattern), name, body});
  }
  return receivers;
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

std::expected<std::uint64_t, std::string_view> ParseEventKinds(std::string_view letters) {
  std::uint64_t kinds = 0;
  for (char letter : letters) {
    if (letter == 'A') {
      kinds |= BitsOf(kAll);
    } else if (kLetters.contains(letter)) {
      kinds |= BitsOf({&letter, 1});
    } else {
      return std::unexpected("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
    }
  }
  return kinds;
}

bool IsEventKind(char letter) {
  return kLetters.contains(letter);
}

std::string EventKindsText(std::uint64_t kinds) {
  const bool has_all = (kinds & BitsOf(kAll)) == BitsOf(kAll);
  std::string text = has_all ? "A" : "";
  for (char letter : kLetters) {
    const bool is_said = has_all && (kAll.contains(letter) || letter == 'n');
    if (!is_said && (kinds & BitsOf({&letter, 1})) != 0) text += letter;
  }
  return text;
}

void Subscriptions::PublishKeyEvents(std::span<const KeyChange> changes, std::uint64_t kinds) {
  const bool by_key = (kinds & BitsOf("K")) != 0;
  const bool by_event = (kinds & BitsOf("E")) != 0;
  if (!by_key && !by_event) return;
  for (const KeyChange& change : changes) {
    for (const KeyEvent& event : change.events) {
      if ((kinds & BitsOf({&event.kind, 1})) == 0) continue;
      if (by_key) {
        Publish(ChannelKind::kChannel,
                fmt::format("__keyspace@{}__:{}", change.database, change.key), event.name);
      }
      if (by_event) {
        Publish(ChannelKind::kChannel,
                fmt::format("__keyevent@{}__:{}", change.database, event.name), change.key);
      }
    }
  }
}

}  // namespace seshat
