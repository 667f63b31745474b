// KeyTracking: which keys this node's clients have read and may keep in memory, so that they hear
// when one changes (CLIENT TRACKING). Each node tells its own clients
// (shard_feed.h). Source: Redis 7.0.15, tracking.c.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/clients/client_registry.h"
#include "seshat/keyspace/client_events.h"

namespace seshat {

// Threads: a value type.
struct TrackingOptions {
  enum class Choice { kAllReads, kOptIn, kOptOut };

  Choice choice = Choice::kAllReads;
  std::uint64_t redirect = 0;  // the client that gets the messages; 0: the same
  bool broadcasts = false;     // of every key that begins so, read or not
  bool skips_own = false;      // NOLOOP
  std::set<std::string, std::less<>> prefixes = {};
};

// On its way to a client of another node. With no keys at all it only asks for that client.
struct Invalidation {
  std::uint64_t client = 0;
  std::set<std::string> keys = {};
  bool is_of_all_keys = false;
};

// Threads: thread-safe.
class KeyTracking {
 public:
  struct Counts {
    std::size_t clients = 0;
    std::size_t keys = 0;
    std::size_t items = 0;  // a key counts for each client that has read it
    std::size_t prefixes = 0;
  };

  explicit KeyTracking(const ClientRegistry& clients) : registry_(clients) {}

  // Takes what `tracker` redirects to a client of another node. It is called under the lock.
  using Redirect = std::function<void(std::uint64_t tracker, Invalidation)>;
  // Before the first client.
  void SetRedirect(Redirect redirect) { redirect_ = std::move(redirect); }
  // The other end. False: this node has no such client.
  bool Receive(const Invalidation& invalidation) const;
  // The client to which `tracker` redirects has gone.
  void Break(std::uint64_t tracker, std::uint64_t redirect) SESHAT_EXCLUDES(mutex_);

  // Also changes the options of a client that has begun before.
  void Begin(std::uint64_t client, TrackingOptions options) SESHAT_EXCLUDES(mutex_);
  void End(std::uint64_t client) SESHAT_EXCLUDES(mutex_);
  // Nothing: it does not track. `is_broken`: whom it redirects to has gone.
  std::optional<TrackingOptions> Find(std::uint64_t client, bool& is_broken) const
      SESHAT_EXCLUDES(mutex_);

  // Before the read: what changes meanwhile is told, too. `keys_max` 0: no limit. Past it others
  // are forgotten, and their readers told as if they had changed.
  void Remember(std::uint64_t client, std::span<const std::string_view> keys, std::size_t keys_max)
      SESHAT_EXCLUDES(mutex_);
  void LimitKeys(std::size_t keys_max) SESHAT_EXCLUDES(mutex_);
  // What a script reads is known only afterwards. Take a mark before it is sent: the client is told
  // at once of those keys that have changed since.
  std::uint64_t Mark() const SESHAT_EXCLUDES(mutex_);
  void RememberSince(std::uint64_t mark, std::uint64_t client, std::span<const std::string> keys,
                     std::size_t keys_max) SESHAT_EXCLUDES(mutex_);
  // For a script whose reads are unknown.
  void InvalidateAllOf(std::uint64_t client) SESHAT_EXCLUDES(mutex_);
  // The client's next writes, before they are sent: for NOLOOP.
  void NoteWrites(std::uint64_t client, const CommandNumber& first, const CommandNumber& last)
      SESHAT_EXCLUDES(mutex_);

  void OnChanges(std::span<const KeyChange> changes) SESHAT_EXCLUDES(mutex_);

  bool HasClients() const SESHAT_EXCLUDES(mutex_);
  Counts GetCounts() const SESHAT_EXCLUDES(mutex_);

 private:
  struct RecentChange {
    std::size_t key_hash = 0;
    CommandNumber command = {};
  };
  struct Client {
    TrackingOptions options;
    bool is_broken = false;
    std::deque<std::pair<CommandNumber, CommandNumber>> own_writes;  // the first and the last
  };

  static bool IsOwn(const Client& client, const CommandNumber& command);
  // `keys`: an array, or null for all.
  void Tell(std::uint64_t id, Client& client, Reply keys) SESHAT_REQUIRES(mutex_);
  void Invalidate(std::string_view key, const KeyChange* change) SESHAT_REQUIRES(mutex_);
  void InvalidateAll() SESHAT_REQUIRES(mutex_);
  void Broadcast(std::span<const KeyChange> changes) SESHAT_REQUIRES(mutex_);
  void AddReader(std::string key, std::uint64_t client) SESHAT_REQUIRES(mutex_);
  void ForgetKeysBeyond(std::size_t keys_max) SESHAT_REQUIRES(mutex_);

  const ClientRegistry& registry_;
  Redirect redirect_;

  mutable Mutex mutex_;
  std::map<std::uint64_t, Client> clients_ SESHAT_GUARDED_BY(mutex_);
  // Who has read a key, by id; some may have gone.
  std::unordered_map<std::string, std::vector<std::uint64_t>> readers_ SESHAT_GUARDED_BY(mutex_);
  std::size_t items_ SESHAT_GUARDED_BY(mutex_) = 0;
  // The last of the `change_count_` changes so far, back to a flush at most.
  std::deque<RecentChange> recent_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t change_count_ SESHAT_GUARDED_BY(mutex_) = 0;
};

}  // namespace seshat
