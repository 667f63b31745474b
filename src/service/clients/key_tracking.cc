#include "clients/key_tracking.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <memory>
#include <utility>

#include "clients/command_text.h"

namespace seshat {
namespace {

// Of a client's own writes and scripts, the last so many are known. Older ones have been applied.
constexpr std::size_t kOwnCommandsMax = 64;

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

void KeyTracking::RememberIfRead(std::uint64_t client, CommandNumber script,
                                 std::span<const std::string_view> keys) {
  MutexLock lock(mutex_);
  const auto found = clients_.find(client);
  if (found == clients_.end()) return;
  std::deque<Script>& scripts = found->second.scripts;
  scripts.push_back({script, {keys.begin(), keys.end()}});
  if (scripts.size() > kOwnCommandsMax) scripts.pop_front();
}

void KeyTracking::OnScriptsThatRead(std::span<const ReadingScript> scripts, std::size_t keys_max) {
  MutexLock lock(mutex_);
  for (auto& [id, client] : clients_) {
    for (const ReadingScript& read : scripts) {
      const CommandNumber& number = read.number;
      const auto script = std::ranges::find_if(client.scripts, [&](const Script& candidate) {
        return candidate.number.session == number.session &&
               candidate.number.number == number.number;
      });
      if (script == client.scripts.end()) continue;
      for (const std::string& key : read.keys.empty() ? script->keys : read.keys)
        AddReader(key, id);
      client.scripts.erase(script);
    }
  }
  ForgetKeysBeyond(keys_max);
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

bool KeyTracking::IsOwn(const Client& client, const KeyChange& change) {
  return change.session != 0 && std::ranges::any_of(client.own_writes, [&](const auto& writes) {
           const auto& [first, last] = writes;
           return first.session == change.session && first.number <= change.number &&
                  change.number <= last.number;
         });
}

void KeyTracking::OnChanges(std::span<const KeyChange> changes) {
  MutexLock lock(mutex_);
  if (clients_.empty()) return;
  for (const KeyChange& change : changes) {
    if (change.is_repeated) continue;
    change.is_flush ? InvalidateAll() : Invalidate(change.key, &change);
  }
  Broadcast(changes);
}

void KeyTracking::Tell(std::uint64_t id, Client& client, Reply keys) {
  const std::uint64_t redirect = client.options.redirect;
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
    if (change != nullptr && client->second.options.skips_own && IsOwn(client->second, *change)) {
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
      if (!client.options.skips_own || !IsOwn(client, change)) by_prefix[prefix].insert(change.key);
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
