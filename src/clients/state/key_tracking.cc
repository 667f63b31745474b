#include "seshat/clients/key_tracking.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <memory>
#include <unordered_set>
#include <utility>

#include "seshat/clients/command_text.h"

namespace seshat {
namespace {

// Of a client's own writes, the last so many are known. Older ones have been applied.
constexpr std::size_t kOwnCommandsMax = 64;
// If more keys change while a script is on its way, all that it has read count as changed.
constexpr std::size_t kRecentChangesMax = 1 << 16;

std::size_t HashOfTrackedKey(std::string_view key) {
  return std::hash<std::string_view>()(key);
}

void Send(const ClientRecord* client, std::vector<Reply> message) {
  if (client == nullptr) return;
  const std::shared_ptr<Inbox> inbox = client->GetInbox();
  if (inbox != nullptr) inbox->Put(std::make_shared<const Reply>(Reply::Push(std::move(message))));
}

}  // namespace

void KeyTracking::Begin(std::uint64_t client, TrackingOptions options) {
  MutexLock lock(mutex_);
  Client& begun = clients_[client];
  begun.options = std::move(options);
  begun.is_broken = false;
}

void KeyTracking::End(std::uint64_t client) {
  MutexLock lock(mutex_);
  clients_.erase(client);
  if (!clients_.empty()) return;
  recent_.clear();
  readers_.clear();  // nobody tells us any more when they change
  items_ = 0;
}

std::optional<TrackingOptions> KeyTracking::Find(std::uint64_t client, bool& is_broken) const {
  MutexLock lock(mutex_);
  const auto found = clients_.find(client);
  if (found == clients_.end()) return std::nullopt;
  is_broken = found->second.is_broken;
  return found->second.options;
}

void KeyTracking::Remember(std::uint64_t client, std::span<const std::string_view> keys,
                           std::size_t keys_max) {
  MutexLock lock(mutex_);
  for (std::string_view key : keys) AddReader(std::string(key), client);
  ForgetKeysBeyond(keys_max);
}

void KeyTracking::AddReader(std::string key, std::uint64_t client) {
  std::vector<std::uint64_t>& readers = readers_[std::move(key)];
  const auto place = std::ranges::lower_bound(readers, client);
  if (place != readers.end() && *place == client) return;
  readers.insert(place, client);
  ++items_;
}

std::uint64_t KeyTracking::Mark() const {
  MutexLock lock(mutex_);
  return change_count_;
}

void KeyTracking::RememberSince(std::uint64_t mark, std::uint64_t client,
                                std::span<const std::string> keys, std::size_t keys_max) {
  MutexLock lock(mutex_);
  const auto found = clients_.find(client);
  if (found == clients_.end() || keys.empty()) return;
  Client& reader = found->second;
  const bool is_known = change_count_ - mark <= recent_.size();
  std::unordered_set<std::size_t> changed;
  for (std::size_t i = 1; is_known && i <= change_count_ - mark; ++i) {
    const RecentChange& change = recent_[recent_.size() - i];
    if (!reader.options.skips_own || !IsOwn(reader, change.command))
      changed.insert(change.key_hash);
  }
  for (const std::string_view key : std::set<std::string_view>(keys.begin(), keys.end())) {
    if (is_known && !changed.contains(HashOfTrackedKey(key))) {
      AddReader(std::string(key), client);
    } else {
      Tell(client, reader, Reply::Array({Reply::Bulk(std::string(key))}));
    }
  }
  ForgetKeysBeyond(keys_max);
}

void KeyTracking::InvalidateAllOf(std::uint64_t client) {
  MutexLock lock(mutex_);
  const auto found = clients_.find(client);
  if (found != clients_.end()) Tell(client, found->second, Reply::Null());
}

bool KeyTracking::Receive(const Invalidation& invalidation) const {
  const std::shared_ptr<const ClientRecord> receiver = registry_.Find(invalidation.client);
  if (invalidation.is_of_all_keys || !invalidation.keys.empty()) {
    Send(
        receiver.get(),
        {Reply::Bulk("invalidate"),
         invalidation.is_of_all_keys ? Reply::Null() : Reply::Array(BulkItems(invalidation.keys))});
  }
  return receiver != nullptr;
}

void KeyTracking::Break(std::uint64_t tracker, std::uint64_t redirect) {
  MutexLock lock(mutex_);
  const auto found = clients_.find(tracker);
  if (found == clients_.end() || found->second.options.redirect != redirect) return;
  found->second.is_broken = true;
  Send(registry_.Find(tracker).get(),
       {Reply::Bulk("tracking-redir-broken"), IntegerReply(redirect)});
}

void KeyTracking::LimitKeys(std::size_t keys_max) {
  MutexLock lock(mutex_);
  ForgetKeysBeyond(keys_max);
}

void KeyTracking::ForgetKeysBeyond(std::size_t keys_max) {
  while (keys_max != 0 && readers_.size() > keys_max) {
    const std::string key = readers_.begin()->first;
    Invalidate(key, nullptr);
  }
}

void KeyTracking::NoteWrites(std::uint64_t client, const CommandNumber& first,
                             const CommandNumber& last) {
  MutexLock lock(mutex_);
  const auto found = clients_.find(client);
  if (found == clients_.end()) return;
  found->second.own_writes.emplace_back(first, last);
  if (found->second.own_writes.size() > kOwnCommandsMax) found->second.own_writes.pop_front();
}

bool KeyTracking::IsOwn(const Client& client, const CommandNumber& command) {
  return command.session != 0 && std::ranges::any_of(client.own_writes, [&](const auto& writes) {
           const auto& [first, last] = writes;
           return first.session == command.session && first.number <= command.number &&
                  command.number <= last.number;
         });
}

void KeyTracking::OnChanges(std::span<const KeyChange> changes) {
  MutexLock lock(mutex_);
  if (clients_.empty()) return;
  for (const KeyChange& change : changes) {
    if (change.is_repeated) continue;
    change.is_flush ? InvalidateAll() : Invalidate(change.key, &change);
    ++change_count_;
    recent_.push_back({HashOfTrackedKey(change.key), {change.session, change.number}});
    if (recent_.size() > kRecentChangesMax) recent_.pop_front();
    if (change.is_flush) recent_.clear();
  }
  Broadcast(changes);
}

void KeyTracking::Tell(std::uint64_t id, Client& client, Reply keys) {
  const std::uint64_t redirect = client.options.redirect;
  if (redirect != 0 && !registry_.IsOwn(redirect)) {
    Invalidation invalidation{.client = redirect, .is_of_all_keys = keys.IsNull()};
    for (Reply& key : keys.items) invalidation.keys.insert(std::move(key.text));
    return redirect_(id, std::move(invalidation));
  }
  const std::shared_ptr<const ClientRecord> receiver =
      registry_.Find(redirect == 0 ? id : redirect);
  if (receiver != nullptr) {
    return Send(receiver.get(), {Reply::Bulk("invalidate"), std::move(keys)});
  }
  client.is_broken = redirect != 0;
  Send(registry_.Find(id).get(), {Reply::Bulk("tracking-redir-broken"), IntegerReply(redirect)});
}

void KeyTracking::Invalidate(std::string_view key, const KeyChange* change) {
  const auto found = readers_.find(std::string(key));
  if (found == readers_.end()) return;
  const std::vector<std::uint64_t> readers = std::move(found->second);
  readers_.erase(found);
  items_ -= readers.size();
  for (std::uint64_t id : readers) {
    const auto client = clients_.find(id);
    if (client == clients_.end() || client->second.options.broadcasts) continue;
    if (change != nullptr && client->second.options.skips_own &&
        IsOwn(client->second, {change->session, change->number})) {
      AddReader(std::string(key), id);  // its read may stand behind its write in a pipeline
      continue;
    }
    Tell(id, client->second, Reply::Array({Reply::Bulk(std::string(key))}));
  }
}

void KeyTracking::InvalidateAll() {
  readers_.clear();
  items_ = 0;
  for (auto& [id, client] : clients_) Tell(id, client, Reply::Null());
}

// One message for each prefix, with all keys that a batch changed.
void KeyTracking::Broadcast(std::span<const KeyChange> changes) {
  for (auto& [id, client] : clients_) {
    if (!client.options.broadcasts) continue;
    const auto& prefixes = client.options.prefixes;
    std::map<std::string_view, std::set<std::string_view>> by_prefix;
    for (const KeyChange& change : changes) {
      // A client's prefixes do not overlap, so only the last one up to the key can match.
      const auto after = prefixes.upper_bound(change.key);
      if (change.is_flush || after == prefixes.begin()) continue;
      const std::string& prefix = *std::prev(after);
      if (!change.key.starts_with(prefix)) continue;
      if (!client.options.skips_own || !IsOwn(client, {change.session, change.number}))
        by_prefix[prefix].insert(change.key);
    }
    for (const auto& [prefix, keys] : by_prefix) Tell(id, client, Reply::Array(BulkItems(keys)));
  }
}

bool KeyTracking::HasClients() const {
  MutexLock lock(mutex_);
  return !clients_.empty();
}

KeyTracking::Counts KeyTracking::GetCounts() const {
  MutexLock lock(mutex_);
  std::set<std::string_view> prefixes;
  for (const auto& [id, client] : clients_) {
    prefixes.insert(client.options.prefixes.begin(), client.options.prefixes.end());
  }
  return {.clients = clients_.size(),
          .keys = readers_.size(),
          .items = items_,
          .prefixes = prefixes.size()};
}

}  // namespace seshat
