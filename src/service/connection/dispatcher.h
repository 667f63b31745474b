// Dispatcher: runs the commands of one connection that have been admitted. What can be answered on
// the spot is; the rest of a batch goes into one stage (stage.h).
#pragma once

#include <cstddef>
#include <list>
#include <memory>
#include <optional>
#include <span>
#include <variant>
#include <vector>

#include "connection/async_stage.h"
#include "connection/queued_transaction.h"
#include "connection/reply_writer.h"
#include "connection/served_reply_stage.h"
#include "seshat/base/random.h"
#include "seshat/cross_shard/fan_out_stage.h"
#include "seshat/cross_shard/routing_stage.h"
#include "seshat/cross_shard/spanning_read_stage.h"
#include "seshat/routing/read_stage.h"
#include "seshat/routing/write_stage.h"

namespace seshat {

// A function that takes a command returns false if the command has to wait for the stage.
// Threads: owned by the connection's I/O executor. Lifetime: what it is given outlives it.
class Dispatcher {
 public:
  Dispatcher(Session& session, std::shared_ptr<IoLane> lane, ReplyWriter& replies,
             StageOwner& owner);

  // Reads the clock and the routing table, which hold until the next call.
  void BeginTurn();
  // For traces: when the requests that follow were read; 0: they have waited behind a stage.
  void set_received_at(MonotonicTime time) { received_at_ = time; }
  MonotonicTime now() const { return now_; }
  const RoutingTable& table() const { return *table_; }

  // Being built or in flight; null: all commands are answered.
  Stage* stage() const { return stage_.get(); }
  // Whether the stage's last command decides what later ones mean, so that none may be taken.
  bool is_sealed() const { return !std::holds_alternative<std::monostate>(last_); }
  bool may_block() const { return std::holds_alternative<MayBlock>(last_); }

  // Announces the rows of the reads that `requests` begin with.
  void Prefetch(std::span<const Arguments> requests);
  // `later`: the requests behind it in this batch.
  bool Take(const CommandSpec& spec, Arguments arguments, std::span<const Arguments> later);
  // Takes a command whose reply is known. The reply keeps its place behind the stage.
  bool Answer(const CommandSpec* spec, Reply reply);
  // The same for a command that does nothing.
  bool Refuse(const CommandSpec* spec, Reply why);
  // Starts the stage, if there is one.
  void Launch();

  std::shared_ptr<Stage> ReleaseStage() { return std::move(stage_); }
  // The next four are about a stage that has ended, and was released.
  // Whether commands that were taken have yet to be sent.
  bool HasUnsent(const Stage& done) const;
  // Builds a stage for its commands that must run again. False: there are none.
  bool Repeat(Stage& done, std::optional<MonotonicTime> waits_until);
  // Writes its replies; an EXEC may build another stage instead. Set: its last command has none
  // yet, and waits in the shard.
  std::optional<WaitingReply> WriteReplies(const Stage& done);
  // Builds a stage for one command that needs several shards, or whose slot has moved.
  void Route(const CommandSpec& spec, UnsentCommand command,
             std::optional<MonotonicTime> waits_until = {});
  // Builds a stage for the reply that has ended `wait`, and that the shard has only announced.
  void ReadServedReply(const BlockedCommand::InShard& wait, std::size_t bytes);

 private:
  struct MayBlock {};

  bool Dispatch(const CommandSpec& spec, Arguments arguments);
  // For a command that is flagged as a write.
  bool MayRunAsRead(const CommandSpec& spec, Arguments arguments) const;
  bool TakeAsync(const CommandSpec& spec, Arguments arguments);
  bool TakeMessage(const CommandSpec& spec, Arguments arguments);
  bool TakeExec(const CommandSpec& spec);
  bool TakeWrite(const CommandSpec& spec, Arguments arguments, PipelineRole role = {});
  bool TakeRead(const CommandSpec& spec, Arguments arguments);

  // What may travel with the writes of its pipeline. Source: docs/design.md#pipelines.
  bool IsBeforeWrite();
  bool NeverBlocks(const CommandSpec& spec, Arguments arguments) const;
  bool MayLogRead(const CommandSpec& spec, Arguments arguments);
  bool MayLogMessage(Arguments arguments);
  bool MayLogQueuedMessages();

  // After a read over its bound, or a reply without room: writes the replies before the first
  // unsent command, and builds the next stage from that command on.
  void TakePostponed(Stage& done);
  bool CountsAsBounded(const CommandSpec& spec) const {
    return Has(spec.flags, CommandFlag::kReadOnly) &&
           (had_large_fast_read_ || !Has(spec.flags, CommandFlag::kFast));
  }
  // `reads_left`: how many more bounded reads the stage may take.
  bool Retake(const CommandSpec& spec, UnsentCommand& command, std::size_t& reads_left);

  // A `route` that is null stands for several shards.
  // For a write to another shard it may hand the whole stage to the coordinator.
  bool MakeRoomFor(const ShardRoute* route, const CommandSpec& spec, const CommandNumber& retry,
                   std::size_t command_bytes, const PipelineRole& role);
  void AddWrite(const ShardRoute* route, const CommandSpec& spec, UnsentCommand command);
  bool AddSpanningRead(const CommandSpec& spec, Arguments arguments, bool is_long);
  bool ReadFrom(const ShardRoute* route, const CommandSpec& spec, Arguments arguments,
                bool is_long);
  // Serves a read from memory under a lease if possible, and else begins a stage with it.
  bool ReadOnTheSpot(const CommandSpec& spec, Arguments arguments, const ShardRoute& route,
                     bool is_long);
  // Sets `permit_`.
  bool HasLease(const ShardRoute& route);
  ReadOptions OptionsOfNextRead();

  // Pre: there is no stage.
  template <typename Kind, typename... Rest>
  Kind* BeginStage(Rest&&... rest);
  void Route(std::vector<Stage::Answer> answers, std::optional<MonotonicTime> waits_until);
  // The client's reply to the last command, from the shard's.
  Reply Complete(Reply reply);
  // Writes the reply of EXEC, or builds a stage for an own command that it has to wait for.
  void ContinueExec(Reply reply);

  Session& session_;
  Environment& env_ = session_.node->env;
  const std::shared_ptr<IoLane> lane_;
  ReplyWriter& replies_;
  StageOwner& owner_;
  Random random_;  // gives each read its seed

  MonotonicTime now_;
  MonotonicTime received_at_;
  std::shared_ptr<const RoutingTable> table_;
  std::size_t requests_left_ = 0;                // in this batch, the current one included
  std::span<const Arguments> later_;             // valid inside Take
  std::optional<std::size_t> after_last_write_;  // requests of this batch; counted when needed
  std::optional<GroupId> leased_group_;          // `permit_` is for this one, and from this turn
  ReadPermit permit_;

  std::shared_ptr<Stage> stage_;
  // The stage while it is being built, by its kind.
  WriteStage* writes_ = nullptr;
  ReadStage* reads_ = nullptr;
  SpanningReadStage* spanning_reads_ = nullptr;
  FanOutStage* fan_out_ = nullptr;
  AsyncStage* messages_ = nullptr;
  std::size_t stage_bytes_ = 0;  // of its requests; kept for a stage that repeats them
  // What the stage's last command still needs. QueuedCommand: one with kAlone, such as WATCH.
  std::variant<std::monostate, QueuedCommand, MayBlock, ExecCompletion> last_;
  // The rest of a stage that was cut short. The first one is unsent.
  std::list<Stage::Answer> postponed_;
  std::size_t small_reads_ = 0;       // since the last one that was over its bound
  std::size_t large_reads_ = 0;       // that were over their bound, since the commands were taken
  bool had_large_fast_read_ = false;  // then reads with CommandFlag::kFast count as bounded
};

}  // namespace seshat
