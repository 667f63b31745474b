// Session: what a client's connection remembers from one command to the next.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "connection/multi_state.h"
#include "seshat/routing/event_feeds.h"
#include "seshat/routing/script_runner.h"
#include "seshat/routing/sentinel_watch.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {

// The subsystems that connections and their commands use. None of them knows this struct.
// Threads: thread-safe.
struct Subsystems {
  Environment& env;
  LocalClients& clients;
  const std::shared_ptr<Routing> routing;  // keeps the two above, and `feeds`
  EventFeeds& feeds;
  const std::shared_ptr<ScriptRunner> scripts;
  const std::shared_ptr<SentinelWatch> sentinel;  // null unless the mode is RedisMode::kSentinel
};

// What a client has said with REPLCONF.
struct ReplicaOptions {
  bool takes_end_mark = false;  // in place of a length before the file
  bool only_file = false;       // it does not expect the writes that follow
  bool only_functions = false;
};

// A command that takes its time (NodePolicy::serve_async). Lifetime: until it has its reply.
struct AsyncCall {
  std::shared_ptr<Subsystems> node;
  ShardCalls calls;
  QueuedCommand command;
  // Of its session, when it began.
  std::shared_ptr<const ClientRecord> client;
  std::shared_ptr<Inbox> inbox;
  int database = 0;
  ReplicaOptions replica;
  bool sees_own_slots = false;
};

// Threads: owned by the connection's I/O executor.
struct Session {
  std::shared_ptr<Subsystems> node;
  std::shared_ptr<ClientRecord> record;
  RespVersion version = RespVersion::kResp2;
  std::shared_ptr<User> user = {};
  bool authenticated = false;  // IsAuthenticated tells whether it counts as such
  bool close_after_reply = false;
  int database = 0;
  bool has_sent_commands = false;  // other than those that log in
  bool talks_to_sentinel = false;  // INFO, HELLO and ROLE answer as a Sentinel does

  // SUBSCRIBE.
  std::shared_ptr<Inbox> inbox = {};
  std::array<std::set<std::string, std::less<>>, kChannelKinds> subscriptions = {};  // by kind
  std::vector<Reply> first_replies = {};       // of a command that has several: all but the last
  std::vector<Reply> replies_after_exec = {};  // those that do not fit in its array
  std::size_t subscription_bytes = 0;          // in memory, about
  // Until the other nodes know that this one has subscribers. Commands run meanwhile, since some
  // clients do not wait for the reply to SUBSCRIBE.
  bool holds_output = false;

  bool IsSubscribed() const {
    return !subscriptions[0].empty() || !subscriptions[1].empty() || !subscriptions[2].empty();
  }

  // CLIENT REPLY: so many of the next replies are not sent.
  static constexpr std::size_t kAllReplies = SIZE_MAX;
  std::size_t replies_to_drop = 0;

  // CLIENT TRACKING. The same is known to LocalClients::tracking.
  std::optional<TrackingOptions> tracking = {};
  bool caching_is_said = false;  // CLIENT CACHING, for the next command
  bool is_monitor = false;
  bool has_slept = false;  // DEBUG SLEEP, whose reply comes when it ends

  std::optional<MonotonicTime> held_since = {};  // the next command waits (preparation.h)
  std::shared_ptr<std::atomic<std::size_t>> replicas_behind = {};  // for which it waits

  // CLIENT REDIRECT. Nothing: as the node is configured.
  std::optional<bool> redirects = {};
  bool WantsRedirection() const {
    return redirects.value_or(node->env.settings.redirects.load(std::memory_order_relaxed) != 0 &&
                              record->address.can_be_redirected);
  }

  // Whether commands on all keys cover only the slots of this node's master (MasterMap). A client
  // that refuses redirection does not visit the other masters, so it sees everything.
  bool SeesOwnSlots() const {
    return node->env.options.redis_mode == RedisMode::kCluster && redirects.value_or(true) &&
           record->address.can_be_redirected;
  }
  // As INFO and HELLO say it.
  std::string_view ModeName() const;

  // CLIENT PIPELINE-ORDER. Nothing: as the node is configured.
  std::optional<bool> orders_by_key = {};
  bool OrdersByKey() const {
    return orders_by_key.value_or(
        node->env.settings.orders_by_key.load(std::memory_order_relaxed) != 0);
  }

  ReplicaOptions replica = {};

  // CLIENT IDEMPOTENCY: the number of the next write.
  CommandNumber retry = {};

  MultiState multi{record->commands_queued, record->watched_keys};

  bool IsAuthenticated() const { return authenticated || node->clients.users.IsOpen(); }
  void BecomeUser(std::shared_ptr<User> other, bool has_password) {
    record->SetUser(other);
    user = std::move(other);
    authenticated = has_password;
  }
  void SelectDatabase(int number) {
    database = number;
    record->database.store(number, std::memory_order_relaxed);
  }
  void EndTransaction() {
    multi.End();
    retry = {};
  }
  void EndSubscriptions();
  void EndTracking();
  void EndMonitoring();
  // Whether its user may still listen to all that it has subscribed to.
  bool MayListen() const;

  // CLIENT TRACKING, before a command runs. WriteStage tracks what scripts read.
  void TrackRead(const CommandSpec& spec, Arguments arguments) const;
  bool TracksReads() const;
};

// The database that SELECT names, or SELECT's error reply.
std::expected<int, Reply> ParseDatabase(std::string_view number);

}  // namespace seshat
