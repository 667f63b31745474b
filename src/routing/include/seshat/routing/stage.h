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

#include "seshat/apply/reply_delivery.h"
#include "seshat/base/time.h"
#include "seshat/base/trace_context.h"
#include "seshat/commands/command_spec.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"
#include "seshat/routing/io_lane.h"
#include "seshat/routing/routing.h"

namespace seshat {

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

// How a command travels with the writes of its pipeline.
struct PipelineRole {
  bool only_reads = false;
  bool is_bounded = false;    // as in CommandOrigin
  bool never_blocks = false;  // it has no BLOCK option, so kBlocking and kAlone do not apply
  bool publishes = false;     // PUBLISH, or a transaction with one (StageMessages)

  bool is_tracked = false;  // its client tracks the keys that its scripts read
};

// A command that has yet to be routed.
struct UnsentCommand {
  std::string encoded = {};  // a DataCommand without an origin
  ForwardKind kind = ForwardKind::kWrites;
  bool runs_scripts = false;
  CommandNumber retry = {};     // the client's own session and number (CLIENT IDEMPOTENCY), or none
  bool may_be_applied = false;  // by an earlier attempt with `retry`
  bool reads_own_slots = false;  // of all keys, only those of this node's master (MasterMap)
  PipelineRole role = {};
};

// Of a blocking command that began at `start`. A timeout of 0 gives kNever.
MonotonicTime EndOfWaiting(MonotonicTime start, std::int64_t timeout_ms);

// What the first reply of a client that waits says.
struct WaitingReply {
  std::uint64_t number = 0;
  std::int64_t timeout_ms = 0;  // 0: for ever
};

// What every stage needs.
struct StageSetup {
  std::shared_ptr<Routing> routing = {};
  std::shared_ptr<IoLane> lane = {};
  StageOwner* owner = nullptr;
  std::shared_ptr<const ClientRecord> client = nullptr;  // null: the node's own commands
  RespVersion version = RespVersion::kResp2;
  MonotonicTime started_at = {};
  MonotonicTime received_at = {};  // its bytes; 0: they waited behind another stage
  TraceContext trace = {};
  bool is_for_peer = false;         // another node has forwarded it, so it goes no further
  std::uint64_t noloop_client = 0;  // it tracks keys, but is not told of these writes; 0: none
  bool may_bypass_replica = false;  // the caller does not rely on a read to catch it up
};

// Threads: owned by the lane's executor.
class Stage : public std::enable_shared_from_this<Stage> {
 public:
  // One command's reply, once `settled`.
  struct Answer {
    const CommandSpec* spec = nullptr;  // null: it named no command
    bool settled = false;
    Reply reply = {};
    // If not empty, it replaces `reply`: another node has encoded it. It is never an error.
    std::string encoded = {};
    bool needs_log = false;  // a read that has to change something: it has no reply yet
    std::unique_ptr<UnsentCommand> unsent = {};  // it was turned away: the reply only says why

    Reply Decoded() const;
    std::size_t ReplyBytes() const { return encoded.empty() ? RoomOf(reply) : encoded.size(); }
    void Replace(Reply other) {
      reply = std::move(other);
      encoded.clear();
    }
    // Set if a blocking command has found nothing, and its client waits in the shard.
    // Pre: it answers a blocking command, or a no-op with the number of one.
    std::optional<WaitingReply> Waiting() const;
  };

  explicit Stage(StageSetup setup, GroupId group = {}) : group_(group), setup_(std::move(setup)) {}
  virtual ~Stage() = default;

  // Before Launch: a command that is answered already keeps its place among the others.
  void AddSettled(const CommandSpec* spec, Reply reply);
  void AddSettled(Answer answer) { answers_.push_back(std::move(answer)); }
  // Charges its commands to its client for as long as it lives, also if the client goes first.
  void Charge(MemoryUse use, std::size_t bytes) {
    charge_.emplace(&setup_.client->memory, use).Set(bytes);
  }
  void Launch();
  // For a stage without an owner.
  void Launch(UniqueFunction<void(std::vector<Answer>)> done);
  // The owner is gone: what is in flight goes on, nobody is told, and no write is begun any more.
  void Abandon();

  // CLIENT UNBLOCK, after StageOwner::OnStageWaits.
  virtual void StopWaiting(Reply /*reply*/) {}

  // The shard that its last command went to.
  GroupId group() const { return group_; }
  // Whether all its commands go to the coordinator as one request.
  virtual bool is_coordinated() const { return false; }
  MonotonicTime started_at() const { return setup_.started_at; }
  MonotonicTime received_at() const { return setup_.received_at; }
  const TraceContext& trace() const { return setup_.trace; }
  // One for each command, in order. Complete when the owner is told.
  const std::vector<Answer>& answers() const { return answers_; }
  std::vector<Answer> TakeAnswers() { return std::move(answers_); }

 protected:
  virtual void Start() = 0;
  virtual void OnFinished() {}
  virtual void OnAbandoned() {}
  // It has finished, and its client has gone.
  virtual void OnUnclaimed() {}

  std::size_t AddOpen(const CommandSpec& spec);
  void Settle(std::size_t index, Reply reply);
  void SettleEncoded(std::size_t index, std::string encoded);
  // Gives every open command this reply and finishes.
  void SettleAll(const Reply& reply);
  void Finish();
  bool finished() const { return finished_; }
  bool abandoned() const { return setup_.owner == nullptr && !done_; }

  const StageSetup& setup() const { return setup_; }
  Routing& routing() const { return *setup_.routing; }
  Environment& env() const { return setup_.routing->env; }
  LocalClients& clients() const { return setup_.routing->clients; }
  IoLane& lane() const { return *setup_.lane; }
  const ClientRecord* client() const { return setup_.client.get(); }
  Duration age() const { return env().Now() - started_at(); }
  template <typename Self>
  std::shared_ptr<Self> Share(Self* self) {
    return {shared_from_this(), self};
  }

  std::vector<Answer> answers_;
  GroupId group_;

 private:
  void TellOwner();

  StageSetup setup_;
  UniqueFunction<void(std::vector<Answer>)> done_;  // in the place of an owner
  std::optional<MemoryCharge> charge_;
  bool launching_ = false;
  bool finished_ = false;
};

}  // namespace seshat
