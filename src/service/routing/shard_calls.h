// ShardCalls: single commands that this node sends to shards, for itself or as a part of a client's
// command. Each is a stage of its own, so it finds the leader and counts once.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "routing/stage.h"

namespace seshat {

namespace v1 {
class ShardStep;
}  // namespace v1

// Every `done` runs once, on the lane, and never inside the call; not at all if its stage is
// abandoned. What has failed gives an error reply.
// Threads: a value type; owned by the lane's executor.
class ShardCalls {
 public:
  using Done = UniqueFunction<void(Reply)>;
  using OnAnswer = UniqueFunction<void(Stage::Answer)>;

  ShardCalls(std::shared_ptr<ServiceContext> context, std::shared_ptr<IoLane> lane,
             RespVersion version = RespVersion::kResp3, std::uint64_t noloop_client = 0)
      : context_(std::move(context)),
        lane_(std::move(lane)),
        version_(version),
        noloop_client_(noloop_client) {}

  // A client's command, through the log or as a read.
  std::weak_ptr<Stage> Send(GroupId group, const CommandSpec& spec, const UnsentCommand& command,
                            std::shared_ptr<const ClientRecord> client, OnAnswer done) const;
  // A command of DataCommandTable. A read that needs the log gives null.
  void Read(GroupId group, int database, Arguments arguments, Done done) const;
  void Write(GroupId group, int database, Arguments arguments, Done done,
             ForwardKind kind = ForwardKind::kWrites) const;
  // A leader whose disk is nearly full refuses it only if it `needs_room`.
  void Step(GroupId group, const v1::ShardStep& step, bool needs_room, Done done) const;
  // Until this node's replica has applied all that was acknowledged before.
  void CatchUp(GroupId group, Done done) const;

  ServiceContext& context() const { return *context_; }
  IoLane& lane() const { return *lane_; }
  std::shared_ptr<const RoutingTable> table() const { return lane_->Table(context_->router); }
  MonotonicTime Now() const { return context_->ports.clock->Now(); }
  bool is_stopping() const { return context_->stopping.load(std::memory_order_acquire); }

 private:
  void SendOwn(GroupId group, int database, Arguments arguments, ForwardKind kind, Done done) const;

  std::shared_ptr<ServiceContext> context_;
  std::shared_ptr<IoLane> lane_;
  RespVersion version_;
  std::uint64_t noloop_client_;  // as in StageSetup
};

// Joins calls that are on their way together: `done` gets the first error, or OK, when all parts
// have their replies. Pre: there is a part, and all are added before the first reply.
// Threads: owned by the lane's executor.
class Joined {
 public:
  explicit Joined(ShardCalls::Done done);
  ShardCalls::Done Part() const;

 private:
  struct State;
  std::shared_ptr<State> state_;
};

}  // namespace seshat
