// ClientConnection: the service's side of one client connection.
//
// Commands take effect and are answered strictly in order. What can be answered on the spot is,
// straight from the read buffer; the rest of the batch goes into one stage (stage.h), and what must
// wait behind that stage is copied and kept.
#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "clients/owned_arguments.h"
#include "connection/login_gate.h"
#include "connection/session.h"
#include "cross_shard/routing_stage.h"
#include "routing/io_lane.h"
#include "routing/read_stage.h"
#include "routing/slow_stage.h"
#include "routing/stage.h"
#include "routing/write_stage.h"
#include "seshat/base/random.h"
#include "seshat/commands/command_spec.h"
#include "seshat/resp/connection.h"

namespace seshat {

// Threads: owned by the connection's I/O executor.
class ClientConnection final : public RequestHandler, private StageOwner {
 public:
  ClientConnection(std::shared_ptr<ServiceContext> context, std::shared_ptr<IoLane> lane,
                   std::shared_ptr<ClientRecord> record, ReplySink& sink);
  ~ClientConnection() override;
  ClientConnection(const ClientConnection&) = delete;
  ClientConnection& operator=(const ClientConnection&) = delete;

  void OnRequests(std::span<const Arguments> requests) override;
  void OnProtocolError(std::string_view error) override;
  void OnClosed() override;
  bool WantsMore() const override;
  std::size_t RequestBytesMax() const override;
  bool NeedsAuthentication() const override { return !session_.IsAuthenticated(); }
  std::size_t InFlight() const override;
  bool IsListening() const override { return IsWaiting() || session_.IsSubscribed(); }
  ClientMemory* memory() override { return &session_.record->memory; }

 private:
  // An answer that has left the service and is yet to be counted.
  struct Done {
    const CommandSpec* spec = nullptr;
    bool is_error = false;
    MonotonicTime started_at;
  };

  void OnStageDone() override;
  void OnStageWaits() override;
  bool IsWaiting() const { return waiting_ != nullptr || stage_waits_; }
  // A command that waits does not count as in flight.
  void SetWaiting(bool is_waiting);
  void Obey(ClientOrder order);
  // After a change of its user: whether it may go on listening, monitoring or waiting.
  bool KeepsAccess() const;
  void BeginTurn();

  // Takes requests until one has to wait; returns how many were taken. Launches what they made.
  std::size_t TakeAll(std::span<const Arguments> requests);
  void LaunchStage();
  // False when the command has to wait for the stage.
  bool Take(Arguments arguments);
  // It has been taken, and does nothing.
  bool Refuse(const CommandSpec* spec, Reply why);
  // The same as Take, once it is known that it may run now.
  bool Begin(const CommandSpec& spec, Arguments arguments);
  // For MONITOR and SLOWLOG: it has been taken.
  void Observe(const CommandSpec& spec, Arguments arguments);
  // CLIENT PAUSE.
  bool IsPaused(const CommandSpec& spec, Arguments arguments) const;
  void WaitForPauseToEnd();
  // DEBUG SLEEP: the node's clients wait from now on, and it is taken anew when that ends.
  bool BeginsToSleep(Arguments arguments);
  void GoOn();
  // CLIENT TRACKING, before a read.
  bool TracksReads() const;
  void RememberKeys(const CommandSpec& spec, Arguments arguments);
  // Pre: it is the last in the stage that is being made.
  void RememberKeysOfScript(const CommandSpec& spec, Arguments arguments);
  // Across shards every script counts as one that reads.
  void RememberKeysOfScripts(const UnsentCommand& unsent);
  // Between MULTI and EXEC.
  void Queue(const CommandSpec& spec, Arguments arguments);
  bool TakeExec(const CommandSpec& spec);
  bool TakeWrite(const CommandSpec& spec, Arguments arguments);
  // Whether the write goes into `bundle_`, which it may have begun.
  bool UsesBundle(const ShardRoute* route, const CommandSpec& spec, const CommandNumber& retry);
  bool TakeIdempotency(const CommandSpec& spec, Arguments arguments);
  // A `route` that is null stands for several shards. False: the write has to wait for the stage.
  bool HasRoomFor(const ShardRoute* route, const CommandSpec& spec, const CommandNumber& retry,
                  std::size_t command_bytes) const;
  void AddWrite(const ShardRoute* route, const CommandSpec& spec, UnsentCommand command);
  // Makes a RoutingStage. Pre: there is no stage.
  void RouteAnew(const CommandSpec& spec, UnsentCommand command);
  void RouteAnew(std::vector<Stage::Answer> answers);
  // The error reply while no write is taken, or nothing.
  std::optional<Reply> WriteRefusal() const;
  bool TakeRead(const CommandSpec& spec, Arguments arguments);
  // False when the command has to wait for the stage.
  bool ReadFrom(const ShardRoute* route, const CommandSpec& spec, Arguments arguments,
                bool is_long);
  // Where a command belongs; nothing when it has been answered with an error.
  std::optional<const ShardRoute*> RouteUnlessRefused(const CommandSpec& spec, Arguments arguments);
  bool TakeLeader(const CommandSpec& spec, Arguments arguments);
  bool TakeSlow(const CommandSpec& spec, SlowStage::Work work);
  void TakeNodes(const CommandSpec& spec, Arguments arguments);
  // A command between MULTI and EXEC that runs here, after the others.
  Reply RunOwn(const QueuedCommand& command);
  // Serves a read from memory under a lease. False when that is not possible: then `stage` has what
  // is known already.
  bool ReadOnTheSpot(const CommandSpec& spec, Arguments arguments, const ShardRoute& route,
                     bool is_long);
  ReadOptions OptionsOfNextRead();
  // A reply that is here already: it keeps its place behind the stage that is being made.
  void Answer(const CommandSpec* spec, Reply reply);

  StageSetup SetUpStage(const ShardRoute& route);
  void TakeBlocked();
  void Block(Arguments arguments);
  void Encode(const CommandSpec* spec, const Reply& reply, MonotonicTime started_at);
  void EncodeStage(const Stage& stage);
  // False: the stage's last answer is a reply.
  bool BeginWaiting(const Stage& stage);
  void OnWaitingDone(const Reply& reply);
  // Ends the wait through the log before the connection closes, so that an element that was popped
  // meanwhile still reaches the client. If there is none, the connection closes without a reply.
  void LeaveQueue();
  // What the client gets for a reply that this connection has a part in: EXEC's and WATCH's.
  Reply Complete(const Stage::Answer& answer);
  Reply RememberWatched(const Reply& revisions);
  void SendIfLong();
  // CLIENT REPLY.
  bool DropsReply(const CommandSpec* spec);
  // What is no reply: a message of a channel, a key that has changed.
  void Deliver(const Reply& message);
  void SendHeldMessages();
  // Sends what has been answered, and closes if that was the last.
  void Flush();
  // Tells the memory account what the connection holds between commands.
  void ChargeMemory();

  const std::shared_ptr<ServiceContext> context_;
  const std::shared_ptr<IoLane> lane_;
  ReplySink& sink_;
  Session session_;
  MemoryCharge charge_{&session_.record->memory, MemoryUse::kRequests};
  LoginGate login_{session_, *lane_};
  Random random_;  // gives each read its seed

  std::shared_ptr<Stage> stage_;    // being made or in flight
  WriteStage* writes_ = nullptr;    // the stage being made, if it is one of writes
  ReadStage* reads_ = nullptr;      // likewise
  RoutingStage* bundle_ = nullptr;  // likewise, writes to any shards
  std::size_t requests_left_ = 0;   // in this turn
  bool changes_shard_ = false;      // the last write had to wait because it is for another shard
  bool launched_ = false;
  std::deque<OwnedArguments> blocked_;  // behind the stage
  std::size_t blocked_bytes_ = 0;
  std::size_t stage_bytes_ = 0;  // of the requests in the stage
  std::string protocol_error_;   // the last thing to answer
  // What the stage's last command still needs before it can be answered. Until then nothing that
  // came behind it is taken, for it changes what that would mean.
  std::optional<OwnedArguments> alone_;  // of a read that may need the log: WATCH, XREAD
  bool may_wait_ = false;                // the stage's last command is a blocking one
  // The command that found nothing, until its reply comes.
  struct Waiting {
    ClientConnection* owner = nullptr;  // null: the client has gone
    std::shared_ptr<BlockedClients> shard;
    std::uint64_t number = 0;
    const CommandSpec* spec = nullptr;
    MonotonicTime started_at;
  };
  std::shared_ptr<Waiting> waiting_;
  std::optional<QueuedCommand> last_blocking_;  // checked again when its user changes
  bool stage_waits_ = false;                    // the same on several shards
  std::optional<MonotonicTime> waits_until_;    // it stays when the command's slot moves
  // Of an EXEC: the commands that this node runs itself, by their place among the others. They run
  // once it is certain that the transaction has.
  std::vector<std::pair<std::size_t, QueuedCommand>> own_commands_;

  std::string out_;
  std::vector<Done> done_;
  std::vector<Reply> held_messages_;  // until the stage's replies have been sent
  // As of the beginning of the current turn: routes found in it stay valid throughout.
  MonotonicTime now_;
  MonotonicTime received_at_;  // the bytes of the current turn; 0: they are older
  MonotonicTime taken_at_;     // when the last command that was answered on the spot ended
  std::shared_ptr<const RoutingTable> table_;
  std::size_t in_flight_ = 0;
  bool closing_ = false;  // nothing is taken any more
  bool closed_ = false;
};

}  // namespace seshat
