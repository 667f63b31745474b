// ClientRegistry: every client connection of this node, for CLIENT LIST, INFO and the limit on
// their number.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/clients/inbox.h"
#include "seshat/clients/reply_room.h"
#include "seshat/commands/command_spec.h"
#include "seshat/resp/connection.h"
#include "seshat/resp/memory_account.h"

namespace seshat {

struct QueuedCommand;
class User;

// What others may see of a connection.
// Threads: thread-safe: written by its connection, read by all.
class ClientRecord {
 public:
  ClientRecord(std::uint64_t client_id, const PeerAddress& peer, MonotonicTime now,
               std::shared_ptr<MemoryAccount> account)
      : id(client_id),
        address(peer),
        connected_at(now),
        memory(std::move(account)),
        last_active_ns(now.since_boot.count()) {}

  struct Names {
    std::string name;
    std::string library_name;
    std::string library_version;
  };
  Names GetNames() const SESHAT_EXCLUDES(mutex_);
  void SetName(std::string_view name, std::string Names::* which = &Names::name)
      SESHAT_EXCLUDES(mutex_);
  void SetUser(std::shared_ptr<const User> user) SESHAT_EXCLUDES(mutex_);
  std::shared_ptr<const User> GetUser() const SESHAT_EXCLUDES(mutex_);
  // The blocking command in which it waits, or null.
  void SetBlockedCommand(std::shared_ptr<const QueuedCommand> command) SESHAT_EXCLUDES(mutex_);
  std::shared_ptr<const QueuedCommand> GetBlockedCommand() const SESHAT_EXCLUDES(mutex_);
  // Of its connection, once that is there.
  void SetInbox(const std::shared_ptr<Inbox>& inbox) SESHAT_EXCLUDES(mutex_);
  std::shared_ptr<Inbox> GetInbox() const SESHAT_EXCLUDES(mutex_);  // null: it has gone
  void Give(ClientOrder order) const SESHAT_EXCLUDES(mutex_);
  bool IsBlocked() const { return is_paused || GetBlockedCommand() != nullptr; }
  bool IsSubscribed() const { return subscriptions[0] + subscriptions[1] + subscriptions[2] > 0; }

  // Threads: immutable.
  const std::uint64_t id;
  const PeerAddress address;
  const MonotonicTime connected_at;

  // Threads: owned by the connection's executor.
  mutable ReplyRoom reply_room;
  mutable bool may_have_unsent_messages = false;  // EXEC does not wait for its broadcasts
  mutable MonotonicTime pauses_until;             // its next write waits: see PauseAfter

  // Threads: thread-safe.
  mutable ClientMemory memory;
  std::atomic<std::int64_t> last_active_ns;
  std::atomic<const CommandSpec*> last_command{nullptr};
  std::atomic<int> resp_version{2};
  std::atomic<bool> read_only{false};
  std::atomic<bool> is_paused{false};  // its next command waits for the end of CLIENT PAUSE
  std::atomic<bool> no_evict{false};
  std::atomic<bool> no_touch{false};
  std::array<std::atomic<std::size_t>, 3> subscriptions{};  // by ChannelKind
  std::atomic<MonotonicTime> subscribed_at{};  // since then it has had some subscription
  std::atomic<std::size_t> watched_keys{0};
  std::atomic<int> database{0};
  std::atomic<int> commands_queued{-1};  // after MULTI; -1: outside of it

 private:
  mutable Mutex mutex_;
  Names names_ SESHAT_GUARDED_BY(mutex_);
  std::shared_ptr<const User> user_ SESHAT_GUARDED_BY(mutex_);
  std::shared_ptr<const QueuedCommand> blocked_command_ SESHAT_GUARDED_BY(mutex_);
  std::weak_ptr<Inbox> inbox_ SESHAT_GUARDED_BY(mutex_);
};

// Threads: thread-safe.
class ClientRegistry {
 public:
  // `seed` is new at each start, so that ids do not come again.
  ClientRegistry(std::size_t clients_max, std::shared_ptr<MemoryAccount> memory, NodeId node,
                 std::uint64_t seed);

  // Whether `node` may have issued the client id. Ids rise on a node, and are unique in the
  // cluster.
  static bool IsOfNode(std::uint64_t id, NodeId node) {
    return id % kIdStep == node.value() % kIdStep;
  }
  // Whether this node has, since it started.
  bool IsOwn(std::uint64_t id) const {
    return id >= first_id_ && (id - first_id_) % kIdStep == 0 &&
           (id - first_id_) / kIdStep < accepted();
  }

  // Null when there are clients_max already.
  std::shared_ptr<ClientRecord> Add(const PeerAddress& peer, MonotonicTime now)
      SESHAT_EXCLUDES(mutex_);
  void Remove(const ClientRecord& record) SESHAT_EXCLUDES(mutex_);

  std::size_t size() const SESHAT_EXCLUDES(mutex_);
  std::uint64_t accepted() const SESHAT_EXCLUDES(mutex_);
  std::uint64_t refused() const SESHAT_EXCLUDES(mutex_);
  std::shared_ptr<const ClientRecord> Find(std::uint64_t id) const SESHAT_EXCLUDES(mutex_);
  std::vector<std::shared_ptr<const ClientRecord>> All() const SESHAT_EXCLUDES(mutex_);

 private:
  // A prime, so that no pattern in the ids of nodes gives two of them the same remainder.
  static constexpr std::uint64_t kIdStep = 65521;

  const std::uint64_t first_id_;
  const std::size_t clients_max_;
  const std::shared_ptr<MemoryAccount> memory_;

  mutable Mutex mutex_;
  std::map<std::uint64_t, std::shared_ptr<ClientRecord>> records_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t accepted_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::uint64_t refused_ SESHAT_GUARDED_BY(mutex_) = 0;
};

// A line of CLIENT LIST without its line break, as Redis writes it. `request_bytes`: of the command
// that it answers now. Source: Redis 7, CLIENT LIST.
std::string ClientInfoLine(const ClientRecord& record, std::size_t request_bytes,
                           MonotonicTime now);

}  // namespace seshat
