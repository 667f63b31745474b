// Session: what a client's connection remembers from one command to the next.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "clients/client_registry.h"
#include "clients/owned_arguments.h"
#include "clients/subscriptions.h"
#include "connection/watched_keys.h"
#include "service_context.h"
#include "seshat/base/ids.h"
#include "seshat/resp/request.h"

namespace seshat {

// A command between MULTI and EXEC.
struct QueuedCommand {
  const CommandSpec* spec = nullptr;
  OwnedArguments arguments;
};

// Threads: owned by the connection's I/O executor.
struct Session {
  std::shared_ptr<ServiceContext> context;
  std::shared_ptr<ClientRecord> record;
  RespVersion version = RespVersion::kResp2;
  std::shared_ptr<User> user = {};
  bool authenticated = false;  // IsAuthenticated tells whether it counts as such
  bool close_after_reply = false;
  int database = 0;

  // SUBSCRIBE.
  std::shared_ptr<Inbox> inbox = {};
  std::array<std::set<std::string, std::less<>>, kChannelKinds> subscriptions = {};  // by kind
  std::vector<Reply> first_replies = {};       // of a command that has several: all but the last
  std::vector<Reply> replies_after_exec = {};  // those that do not fit in its array
  std::size_t subscription_bytes = 0;          // in memory, about

  bool IsSubscribed() const {
    return !subscriptions[0].empty() || !subscriptions[1].empty() || !subscriptions[2].empty();
  }

  // CLIENT REPLY: so many of the next replies are not sent.
  static constexpr std::size_t kAllReplies = SIZE_MAX;
  std::size_t replies_to_drop = 0;

  // CLIENT TRACKING. The same is known to ServiceContext::tracking.
  std::optional<TrackingOptions> tracking = {};
  bool caching_is_said = false;  // CLIENT CACHING, for the next command
  bool is_monitor = false;
  bool has_slept = false;  // DEBUG SLEEP, whose reply comes when it ends

  std::optional<MonotonicTime> held_since = {};  // the next command waits (preparation.h)
  std::shared_ptr<std::atomic<std::size_t>> replicas_behind = {};  // for which it waits

  // CLIENT REDIRECT. Nothing: as the node is configured.
  std::optional<bool> redirects = {};
  bool WantsRedirection() const {
    return redirects.value_or(context->settings.redirects.load(std::memory_order_relaxed) != 0 &&
                              record->address.can_be_redirected);
  }

  // CLIENT IDEMPOTENCY: the number of the next write.
  CommandNumber retry = {};

  // MULTI.
  bool in_transaction = false;
  bool is_transaction_broken = false;  // a command could not be queued: EXEC will refuse
  std::vector<QueuedCommand> queued = {};
  std::size_t queued_bytes = 0;  // bounded by ServiceOptions::request_bytes_max
  std::size_t queued_overhead_bytes = 0;
  WatchedKeys watched = {};

  bool IsAuthenticated() const { return authenticated || context->users.IsOpen(); }
  void BecomeUser(std::shared_ptr<User> other, bool has_password) {
    record->SetUser(other);
    user = std::move(other);
    authenticated = has_password;
  }
  void SelectDatabase(int number) {
    database = number;
    record->database.store(number, std::memory_order_relaxed);
  }
  // Ends MULTI and forgets what was watched.
  void EndTransaction() {
    in_transaction = false;
    is_transaction_broken = false;
    queued = std::vector<QueuedCommand>();
    queued_overhead_bytes = 0;
    queued_bytes = 0;
    watched.clear();
    retry = {};
    record->commands_queued.store(-1, std::memory_order_relaxed);
  }
};

void EndSubscriptions(Session& session);
// Whether its user may still listen to all that it has subscribed to.
bool MayListen(const Session& session);
void EndTracking(Session& session);
// Tracking and MONITOR.
void EndObservation(Session& session);

}  // namespace seshat
