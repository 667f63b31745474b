// CommandClient: a client inside the node, for a gRPC call or the console. It sends commands as a
// Redis client does, so they have the same rules, rights, retries and errors.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "seshat/ports/executor.h"
#include "seshat/resp/connection.h"
#include "seshat/resp/memory_account.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/reply_decoder.h"

namespace seshat {

// Threads: Ask is thread-safe; everything else, and `done`, runs on the executor. If that is idle,
// they run within Ask (Executor::Dispatch).
// Lifetime: `factory` and `executor` outlive it, and `executor` runs what this posts to it.
class CommandClient final : public std::enable_shared_from_this<CommandClient>, private ReplySink {
 public:
  using Command = std::vector<std::string>;
  using Done = std::function<void(std::vector<Reply>)>;

  static std::shared_ptr<CommandClient> Make(RequestHandlerFactory& factory, Executor& executor,
                                             PeerAddress peer);
  ~CommandClient() override;

  // `done` gets one reply for each command: errors, too, and one for each that was not answered
  // since the node closed the connection. One at a time: the next when `done` has been called.
  // Pre: `commands` are not empty.
  void Ask(std::vector<Command> commands, Done done);

  // Once the replies take this much memory, no further command runs, and `done` gets those that
  // have come, at least one. Ask must not be called after that. Pre: no Ask is under way.
  void StopAfter(std::size_t reply_bytes) { reply_bytes_max_ = reply_bytes_ + reply_bytes; }

  // Replies are charged to the memory account as long as this lives. `cancel` is called when the
  // account evicts the client. Pre: Ask has not been called.
  void OnEviction(std::function<void()> cancel) { cancel_ = std::move(cancel); }
  // The caller has taken a part of its reply. Pre: `done` got no error. Threads: thread-safe.
  void NoteProgress();

 private:
  CommandClient(RequestHandlerFactory& factory, Executor& executor, PeerAddress peer);

  void Send(std::string bytes) override;
  void CloseAfterFlush() override;
  void CutOff(std::string_view reason) override;
  void ResumeReading() override {}
  bool IsBackedUp() override { return reply_bytes_ > reply_bytes_max_; }

  void Begin(const std::vector<Command>& commands, Done done);
  void FinishIfComplete();

  RequestHandlerFactory& factory_;
  Executor& executor_;
  const PeerAddress peer_;
  std::unique_ptr<RequestHandler> handler_;
  std::optional<MemoryCharge> reply_charge_;
  std::size_t reply_bytes_ = 0;
  std::size_t reply_bytes_max_ = SIZE_MAX;
  RespDecoder decoder_;
  std::string closed_because_;  // an error reply; empty while it is open
  std::size_t wanted_ = 0;
  std::vector<Reply> replies_;
  Done done_;
  std::function<void()> cancel_;
};

}  // namespace seshat
