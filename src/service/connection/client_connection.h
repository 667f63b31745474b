// ClientConnection: the pipeline of one client connection.
//
// Commands take effect and are answered strictly in order. Each is admitted here, straight from the
// read buffer, and then run by the Dispatcher. What has to wait is copied into a backlog.
#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "connection/blocked_command.h"
#include "connection/dispatcher.h"
#include "connection/login_gate.h"
#include "seshat/clients/access_times.h"
#include "seshat/resp/connection.h"
#include "seshat/routing/batch_delay.h"

namespace seshat {

// Threads: owned by the connection's I/O executor.
class ClientConnection final : public RequestHandler, private StageOwner {
 public:
  ClientConnection(std::shared_ptr<Subsystems> node, std::shared_ptr<IoLane> lane,
                   std::shared_ptr<ClientRecord> record, ReplySink& sink);
  ~ClientConnection() override;
  ClientConnection(const ClientConnection&) = delete;
  ClientConnection& operator=(const ClientConnection&) = delete;

  void OnRequests(std::span<const Arguments> requests) override;
  void OnProtocolError(std::string_view error) override;
  void OnClosed() override;
  bool WantsMore() const override;
  void OnOutputTaken() override { session_.inbox->Put(ClientOrder::kGoOn); }
  std::size_t RequestBytesMax() const override;
  bool NeedsAuthentication() const override { return !session_.IsAuthenticated(); }
  std::size_t InFlight() const override;
  Duration IdleTimeout() const override;
  OutputLimits LimitsOfOutput() const override;
  ClientMemory* memory() override { return &session_.record->memory; }

 private:
  // What resumes the pipeline, besides new requests.
  void OnStageDone() override;
  void OnStageWaits() override;
  void OnUnblocked(const BlockedCommand::InShard& wait, const Reply& reply);
  void Obey(ClientOrder order);
  // Runs `step` in a new turn, goes on with what is next, and resumes reading if that is possible.
  template <typename Step>
  void Resume(const Step& step);

  bool IsIdle() const { return dispatcher_.stage() == nullptr && !blocked_.is_waiting(); }
  bool AwaitsReply() const { return dispatcher_.stage() != nullptr && !blocked_.is_waiting(); }
  // Takes requests until one has to wait, and launches their stage. Returns how many were taken.
  std::size_t TakeAll(std::span<const Arguments> requests);
  void TakeBacklog();
  // False: the command has to wait.
  bool Take(Arguments arguments, std::span<const Arguments> later, AccessTimes::Batch& accesses);
  // CLIENT PAUSE and DEBUG SLEEP.
  bool WaitsForPause(const CommandSpec& spec, Arguments arguments);
  // For MONITOR, SLOWLOG, OBJECT IDLETIME and traces: it has been taken.
  void Observe(const CommandSpec& spec, Arguments arguments, AccessTimes::Batch& accesses);

  // A blocked command does not count as in flight.
  void SetBlocked(bool is_blocked);
  // If the node is leaving or the client has lost messages, ends the wait through the log, so that
  // an element that was popped meanwhile still reaches the client. If there is none, the connection
  // closes without a reply. In a pipeline the command times out instead, so that the client keeps
  // the other replies.
  void LeaveQueueIfLeaving();
  // At the end of a wait: whether LeaveQueueIfLeaving may have caused it.
  bool TakeLeftQueue();
  // After a change of its user: whether it may go on listening, monitoring or waiting.
  bool KeepsAccess() const;
  // Closes after the replies to the commands that have begun.
  void CloseForLostMessages();
  void Close();
  void CutOff(std::string_view reason);
  // Sends what has been answered, and closes if that was the last.
  void Flush();
  // Tells the memory account what the connection holds between commands.
  void ChargeMemory();

  const std::shared_ptr<IoLane> lane_;
  ReplySink& sink_;
  Session session_;
  Subsystems& node_ = *session_.node;
  MemoryCharge charge_{&session_.record->memory, MemoryUse::kRequests};
  LoginGate login_{session_, *lane_};
  ConnectionAudit audit_{session_};
  ReplyWriter replies_{session_, sink_, audit_};
  Dispatcher dispatcher_{session_, lane_, replies_, *this};
  BlockedCommand blocked_;
  BatchDelay delay_{ReplyRoom::kCommandsMax};
  const CommandSpec* refused_prefix_ = nullptr;  // such as MULTI, if `login_` has refused it

  std::span<const Arguments> taking_;  // valid during TakeAll
  std::deque<OwnedArguments> backlog_;
  std::size_t backlog_bytes_ = 0;
  std::string protocol_error_;                          // the last thing to answer
  std::shared_ptr<const QueuedCommand> last_blocking_;  // checked again when its user changes
  MonotonicTime taken_at_;  // when the last command that was answered on the spot ended
  bool closing_ = false;    // nothing is taken any more
  bool closed_ = false;
  bool is_pipelining_ = false;  // the latest request came before the reply to an earlier one
  bool leaves_queue_ = false;   // LeaveQueueIfLeaving has stopped the current wait
  bool has_lost_messages_ = false;
};

}  // namespace seshat
