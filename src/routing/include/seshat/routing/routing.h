// Routing: how this node reaches shards and other nodes.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "seshat/apply/bundled_commands.h"
#include "seshat/clients/environment.h"
#include "seshat/clients/local_clients.h"
#include "seshat/clients/message_copies.h"
#include "seshat/replica/command_waiter.h"
#include "seshat/routing/absent_nodes.h"
#include "seshat/routing/credit_queue.h"
#include "seshat/routing/leader_directory.h"
#include "seshat/routing/missed_messages.h"
#include "seshat/routing/open_transactions.h"
#include "seshat/routing/peer_messages.h"
#include "seshat/routing/pinned_views.h"
#include "seshat/routing/router.h"
#include "seshat/routing/subscriber_directory.h"

namespace seshat {

// How a blocked client stops waiting without what it waited for.
enum class WaitingEnd { kTimeout, kError, kGone };

// A feed that lags must not hold up replies, and with them locks, for long.
inline constexpr Duration kWaitForChangesMax = std::chrono::milliseconds(200);

// What writes need from the events of shards (EventFeeds).
// Threads: thread-safe.
class ShardEvents {
 public:
  virtual ~ShardEvents() = default;

  // Whether clients of this node hear of changes of keys.
  virtual bool wants_keys() const = 0;
  // Another node has applied a write. Calls `done` once this node's clients have been told of the
  // shard's changes `through` that index, or the shard is out of reach. `done` runs on any thread,
  // maybe under a lock: it must only hand work on.
  virtual void AwaitChanges(GroupId group, LogIndex through, UniqueFunction<void()> done) = 0;
  // Likewise once this node's subscribers have the shard's messages `through` that index, within a
  // second.
  virtual void AwaitMessages(GroupId group, LogIndex through, UniqueFunction<void()> done) = 0;
  // As BlockedClients::End.
  virtual void EndWaiting(GroupId group, std::uint64_t number, WaitingEnd why) = 0;
};

// Where commands across shards go (Coordinator).
// Threads: thread-safe.
class CommandCoordinator {
 public:
  virtual ~CommandCoordinator() = default;

  // As ProposalGate::Propose.
  virtual void Submit(std::vector<std::string> commands, MonotonicTime deadline,
                      UniqueFunction<void(std::vector<CommandOutcome>)> done) = 0;
};

// What has become of a unit of a bundle.
struct UnitOutcome {
  bool is_refused = false;                // it never runs; the coordinator may take its commands
  bool is_contended = false;              // with `is_refused`: another attempt may get through
  std::optional<Reply> error = {};        // for all its commands; it says whether they are applied
  std::vector<std::string> replies = {};  // otherwise, for Unit::Merge
  std::vector<CommandOutcome> computed = {};  // or these, from a GuardedCommands
};

// Where the stages across shards go that need no coordinator (Bundler).
// Threads: thread-safe.
class UnitBundler {
 public:
  virtual ~UnitBundler() = default;

  // `room` is reserved for the unit's replies. Unless it `awaits_run`, a blind unit ends as soon as
  // it is ordered.
  virtual void Submit(std::shared_ptr<const Unit> unit, std::size_t room, bool awaits_run,
                      UniqueFunction<void(UnitOutcome)> done) = 0;
  // Whether large bundles follow one another, so that one more unit costs less than a call.
  virtual bool HasTraffic() const = 0;
};

// Where the stages across shards go that no Unit can take as they are (GuardedRunner).
// Threads: thread-safe.
class GuardedCommands {
 public:
  virtual ~GuardedCommands() = default;

  // False: too many stages have conflicted lately, so they go to the coordinator.
  virtual bool IsOpen() const = 0;
  // As UnitBundler::Submit, for encoded commands with their origins.
  virtual void Submit(std::vector<std::string> commands, std::size_t room, bool awaits_run,
                      UniqueFunction<void(UnitOutcome)> done) = 0;
};

// Threads: thread-safe. Callbacks run inside the call or on any thread.
// Lifetime: requests in flight share it, so it may outlive the Service.
struct Routing : std::enable_shared_from_this<Routing> {
  static constexpr Duration kQuestionTimeout = std::chrono::seconds(1);
  static constexpr CreditAmount kAllOrderTurns{.commands = 1024};

  Routing(std::shared_ptr<Environment> environment, std::shared_ptr<LocalClients> local_clients)
      : env(*environment),
        clients(*local_clients),
        env_(std::move(environment)),
        clients_(std::move(local_clients)) {}

  // Gives commands to the log or the coordinator of a shard that this node leads, as `kind` says.
  // The other arguments are those of ProposalGate::Propose.
  void Propose(ForwardKind kind, const GroupReplica& replica, std::vector<std::string> commands,
               const TraceContext& trace, MonotonicTime deadline,
               UniqueFunction<void(std::vector<CommandOutcome>)> done, bool may_skip_log) const;
  // Sends a request once. A failure of the transport becomes the status that means the same.
  void Forward(NodeId to, std::string request, MonotonicTime deadline,
               UniqueFunction<void(ForwardReply)> done) const;
  // `done` runs within a second, and only while this exists. Nothing: the node did not answer.
  void Ask(NodeId node, NodeQuestion question,
           UniqueFunction<void(std::optional<NodeAnswer>)> done);
  NodeAnswer Answer(const NodeQuestion& question);

  // Null until the system group has started.
  std::shared_ptr<ShardGroup> SystemGroup() const;
  // As ShardHost::ProposeSystemCommand. It is sent once, since the system group does not
  // deduplicate.
  void ProposeSystemCommand(const std::shared_ptr<ShardGroup>& group, std::string command,
                            UniqueFunction<void(Result<Reply>)> done) const;

  Environment& env;
  LocalClients& clients;

 private:
  PauseState DescribePause() const;
  void AdoptPause(const PauseState& pause);

  // Declared before what refers to them.
  const std::shared_ptr<Environment> env_;
  const std::shared_ptr<LocalClients> clients_;

 public:
  Router router{*env.ports.cluster, env.options.node};
  LeaderDirectory leaders{*this};
  SubscriberDirectory subscribers{*this};
  MissedMessages missed_messages{env, clients};
  PinnedViews pinned_views;
  MessageCopies message_copies{clients.subscriptions};
  OpenTransactions transactions{env.options.node, env.options.first_session};
  AbsentNodes absent_nodes{env};
  PeerWindows windows{env.options.forward_bytes_max};
  std::atomic<std::size_t> parked_commands{0};
  std::atomic<std::size_t> writes_in_flight{0};  // stages of clients
  std::shared_ptr<ShardEvents> events;           // set before the first request
  CommandCoordinator* coordinator = nullptr;     // likewise; the Service owns it
  UnitBundler* bundler = nullptr;                // likewise
  GuardedCommands* guarded = nullptr;            // likewise
  // On the leader of shard 1, each order takes one, and a batch that overtakes takes all. Without
  // this, nearly every such batch would be refused.
  const std::shared_ptr<CreditQueue> order_turns = std::make_shared<CreditQueue>(kAllOrderTurns);
};

}  // namespace seshat
