// Stage: the commands that a connection has in flight: some writes or some reads, of one group, in
// order, with the replies of other commands that stand between them.
//
// A connection has one stage in flight at a time. That alone keeps its effects and its replies in
// order, whatever is refused, retried or forwarded, and makes a read see the write before it.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "routing/forward_envelope.h"
#include "routing/io_lane.h"
#include "service_context.h"
#include "seshat/base/time.h"
#include "seshat/base/trace_context.h"
#include "seshat/commands/command_spec.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"

namespace seshat {

class Stage;

// Whoever launched a stage.
// Threads: owned by the lane's executor.
class StageOwner {
 public:
  virtual ~StageOwner() = default;

  // Every reply is there. Never called inside Stage::Launch.
  virtual void OnStageDone() = 0;
  // Its last command has found nothing in several shards, and waits.
  virtual void OnStageWaits() {}
};

// A command that has yet to be routed.
struct UnsentCommand {
  std::string encoded = {};  // a DataCommand without an origin
  ForwardKind kind = ForwardKind::kWrites;
  bool runs_scripts = false;
  CommandNumber retry = {};     // the client's own session and number (CLIENT IDEMPOTENCY), or none
  bool may_be_applied = false;  // by an earlier attempt with `retry`
};

// Of a blocking command that began at `start`. A timeout of 0 gives kNever.
MonotonicTime EndOfWaiting(MonotonicTime start, std::int64_t timeout_ms);

// What a stage needs, the same for writes and reads.
struct StageSetup {
  std::shared_ptr<ServiceContext> context;
  std::shared_ptr<IoLane> lane;
  std::shared_ptr<const RoutingTable> table;  // keeps `route` alive
  const ShardRoute* route = nullptr;
  StageOwner* owner = nullptr;
  std::shared_ptr<StageOwner> kept_owner = nullptr;      // the same, if nobody else keeps it
  std::shared_ptr<const ClientRecord> client = nullptr;  // null: the node's own commands
  RespVersion version = RespVersion::kResp2;
  MonotonicTime started_at;
  MonotonicTime received_at = {};  // its bytes; 0: they waited behind another stage
  TraceContext trace = {};
  bool is_for_peer = false;         // another node has forwarded it, so it goes no further
  std::uint64_t noloop_client = 0;  // it tracks keys, but is not told of these writes; 0: none
};

// Threads: owned by the lane's executor.
class Stage : public std::enable_shared_from_this<Stage> {
 public:
  // One command's reply, once `settled`.
  struct Answer {
    const CommandSpec* spec = nullptr;  // null: it named no command
    bool settled = false;
    Reply reply = {};
    std::string encoded = {};  // when not empty, instead of `reply`: another node has encoded it
    bool needs_log = false;    // a read that has to change something: it has no reply yet
    std::unique_ptr<UnsentCommand> unsent = {};  // it was turned away: the reply only says why

    Reply Decoded() const;
    std::optional<TurnedAway> WhyTurnedAway() const;
  };

  explicit Stage(StageSetup setup);
  virtual ~Stage() = default;

  virtual bool IsWrite() const = 0;

  // Before Launch: a command that is answered already keeps its place among the others.
  void AddSettled(const CommandSpec* spec, Reply reply);
  // Charges its commands to its client for as long as it lives, also if the client goes first.
  void Charge(MemoryUse use, std::size_t bytes) {
    charge_.emplace(&setup_.client->memory, use).Set(bytes);
  }
  void Launch();
  // For a stage without an owner.
  void Launch(UniqueFunction<void(std::vector<Answer>)> done);
  // The owner is gone: what is in flight goes on, nobody is told, and no write is begun any more.
  void Abandon();

  // The deadline has passed: every open command gets its final error, as far as that can be said.
  virtual void OnDeadline() = 0;
  // It was parked: try again.
  virtual void Retry() = 0;
  // CLIENT UNBLOCK, after StageOwner::OnStageWaits.
  virtual void StopWaiting(Reply /*reply*/) {}

  GroupId group() const { return setup_.route->id; }
  MonotonicTime started_at() const { return setup_.started_at; }
  MonotonicTime received_at() const { return setup_.received_at; }
  const TraceContext& trace() const { return setup_.trace; }
  virtual MonotonicTime deadline() const;
  // One for each command, in order. Complete when the owner is told.
  const std::vector<Answer>& answers() const { return answers_; }
  std::vector<Answer> TakeAnswers() { return std::move(answers_); }

 protected:
  virtual void Start() = 0;

  std::size_t AddOpen(const CommandSpec& spec);
  void Settle(std::size_t index, Reply reply);
  // Since the stage began, for NoteIfSlow.
  Duration age() const;
  const ClientRecord* client() const { return setup_.client.get(); }
  const std::shared_ptr<const ClientRecord>& shared_client() const { return setup_.client; }
  void SettleEncoded(std::size_t index, std::string encoded);
  // Gives every open command this reply and finishes.
  void SettleAll(const Reply& reply);
  void Finish();
  bool finished() const { return finished_; }
  bool abandoned() const { return setup_.owner == nullptr; }

  enum class Parking { kParked, kTooMany, kTooLong };
  // It has finished, and its client has gone.
  virtual void OnUnclaimed() {}
  virtual void OnAbandoned() {}
  void TellOwnerOfWaiting() { setup_.owner->OnStageWaits(); }

  // Has Retry called in a moment, unless the bounds on waiting for a leader forbid it.
  Parking Park(std::size_t open_commands);
  // Has Retry called in a moment, without counting as parked.
  void RetrySoon() { lane().Park(shared_from_this()); }
  // First thing in Retry. Also looks up the route anew: a replica may have been opened here.
  void Unpark();
  // route() is the newest one to this shard from now on, if there is one.
  void UseShard(GroupId group);

  // Whom to ask when this node does not lead: `hint`, else whom our replica follows. Without a
  // replica first who led last, then each replica in turn. kNoNode: nobody now.
  NodeId LeaderToAsk(NodeId hint);
  // As Transport::Call, one at a time; `done` runs on the lane. It gets kOutcomeUnknown early when
  // `to` is silent and another node leads by now: the transport takes seconds to notice a pause or
  // a cut.
  void CallLeader(NodeId to, const ForwardRequest& request,
                  UniqueFunction<void(Result<std::string>)> done);

  ServiceContext& context() const { return *setup_.context; }
  const std::shared_ptr<ServiceContext>& shared_context() const { return setup_.context; }
  IoLane& lane() const { return *setup_.lane; }
  const ShardRoute& route() const { return *setup_.route; }
  // This node's replica, or null.
  ShardGroup* replica() const { return setup_.route->replica.group.get(); }
  bool is_for_peer() const { return setup_.is_for_peer; }
  std::uint64_t noloop_client() const { return setup_.noloop_client; }
  RespVersion version() const { return setup_.version; }

  std::vector<Answer> answers_;

 private:
  friend class IoLane;

  struct LeaderCall {
    std::uint64_t number = 0;
    NodeId to;
    MonotonicTime overdue_at = kNever;
    UniqueFunction<void(Result<std::string>)> done;  // empty: none is under way
    int patience = 1;                                // doubled whenever a call is given up
  };

  void TellOwner();
  void EndCall(Result<std::string> answer);
  void OnCallOverdue();

  StageSetup setup_;
  std::optional<MemoryCharge> charge_;
  LeaderCall call_;
  std::size_t watch_index_ = 0;  // the lane's
  std::size_t parked_commands_ = 0;
  std::size_t guesses_ = 0;  // of LeaderToAsk
  MonotonicTime leaderless_since_ = kNever;
  bool launching_ = false;
  bool watched_ = false;
  bool finished_ = false;
};

}  // namespace seshat
