// ShardCalls: single commands that this node sends to shards, for itself or as a part of a client's
// command. Each is a stage of its own, so it finds the leader and counts once.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "seshat/apply/data_command_table.h"
#include "seshat/routing/call_result.h"
#include "seshat/routing/future.h"
#include "seshat/routing/gather_memory.h"
#include "seshat/routing/stage.h"

namespace seshat {

namespace v1 {
class ShardStep;
}  // namespace v1

// Every call ends on the lane, and never inside the call.
// Threads: a value type; owned by the lane's executor.
class ShardCalls {
 public:
  ShardCalls(std::shared_ptr<Routing> routing, std::shared_ptr<IoLane> lane)
      : setup_{.routing = std::move(routing),
               .lane = std::move(lane),
               .version = RespVersion::kResp3} {}
  // For the parts of a client's stage. The reply to a read is added to `memory`, if there is one,
  // and becomes TurnedAway::kElsewhere if that refuses it.
  explicit ShardCalls(const StageSetup& stage, std::weak_ptr<GatherMemory> memory = {})
      : setup_{.routing = stage.routing,
               .lane = stage.lane,
               .version = stage.version,
               .noloop_client = stage.noloop_client},
        memory_(std::move(memory)) {}

  // A client's command, through the log or as a read. `done` is not called if the stage is
  // abandoned.
  std::weak_ptr<Stage> Send(GroupId group, const CommandSpec& spec, const UnsentCommand& command,
                            std::shared_ptr<const ClientRecord> client,
                            UniqueFunction<void(Stage::Answer)> done) const;
  // A command of DataCommandTable, with the reply for a client. A read that needs the log gives
  // null.
  Future<Reply> Call(GroupId group, ForwardKind kind, Arguments arguments, int database = 0) const;
  // The same as a part of a protocol.
  Future<CallResult<Reply>> Request(GroupId group, ForwardKind kind, Arguments arguments) const;
  // A leader whose disk is nearly full refuses it only if it `needs_room`. An order waits for its
  // turn.
  Future<CallResult<Reply>> Step(GroupId group, const v1::ShardStep& step,
                                 bool needs_room = false) const;
  // Adds the reply to a read to `memory`, as Call does.
  Reply Charged(Reply part) const;
  Future<Reply> ProposeToSystem(std::string command) const;
  // Until this node's replica has applied all that was acknowledged before.
  Future<CallStatus> CatchUp(GroupId group) const;
  Future<Reply> SleepUntil(MonotonicTime when) const;

  // As Routing::Ask.
  Future<std::optional<NodeAnswer>> Ask(NodeId node, NodeQuestion question) const;
  // Sends another node a request of one command that it runs for itself, without a leader or a log.
  // Gives `if_silent` if no reply comes in time.
  template <typename PeerCommand>
  Future<Reply> RunOn(NodeId node, const PeerCommand& command, Duration timeout,
                      Reply if_silent) const {
    Future<Reply> reply;
    auto on_answer = [done = PromiseOf(reply),
                      if_silent = std::move(if_silent)](const ForwardReply& answer) mutable {
      done(answer.replies.size() == 1 ? DecodeForwardedReply(answer.replies[0])
                                      : std::move(if_silent));
    };
    routing().Forward(node, EncodePeerRequest(command), Now() + timeout,
                      lane().Bind(std::move(on_answer)));
    return reply;
  }

  // A copy whose reads all go to another node while this node's disk is bad.
  ShardCalls Bypassing() const {
    ShardCalls calls = *this;
    calls.setup_.may_bypass_replica = true;
    return calls;
  }

  const StageSetup& setup() const { return setup_; }
  Routing& routing() const { return *setup_.routing; }
  Environment& env() const { return routing().env; }
  IoLane& lane() const { return *setup_.lane; }
  RespVersion version() const { return setup_.version; }
  std::shared_ptr<const RoutingTable> table() const { return lane().Table(routing().router); }
  MonotonicTime Now() const { return env().Now(); }
  bool is_stopping() const { return env().stopping; }

 private:
  StageSetup setup_;
  std::weak_ptr<GatherMemory> memory_;
};

// Awaits all calls, and gives the first failure among them.
Future<CallStatus> AwaitAll(std::vector<Future<CallStatus>> calls);

// One timer for several calls. A call that has no result by then fails as unavailable, but goes on
// unobserved and may still take effect. Threads: owned by the lane's executor. Lifetime: there is
// no limit once it is destroyed.
class CallTimeout {
 public:
  // `when` may be kNever.
  CallTimeout(const ShardCalls& calls, MonotonicTime when);

  // Pre: `call` refers to nothing that may be gone when it ends.
  template <typename T>
  Future<CallResult<T>> Watch(const Future<CallResult<T>>& call) const {
    if (watched_ == nullptr) return call;
    Future<CallResult<T>> result;
    // The call owns the promise, so that a waiter goes when the call is dropped.
    using Promise = std::optional<typename Future<CallResult<T>>::Promise>;
    const auto promise = std::make_shared<Promise>(PromiseOf(result));
    const auto fulfill = [](const std::shared_ptr<Promise>& open, CallResult<T> value) {
      if (open != nullptr && *open) (*std::exchange(*open, std::nullopt))(std::move(value));
    };
    WhenDue([fulfill, weak = std::weak_ptr(promise)] {
      fulfill(weak.lock(), CallUnavailable("a shard does not answer"));
    });
    call.Then([fulfill, promise](CallResult<T> value) { fulfill(promise, std::move(value)); });
    return result;
  }

 private:
  void WhenDue(UniqueFunction<void()> expire) const;

  struct Watched {
    std::vector<UniqueFunction<void()>> on_due;
    bool is_due = false;
  };
  std::shared_ptr<Watched> watched_;  // null: there is no limit
};

}  // namespace seshat
