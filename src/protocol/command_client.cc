#include "seshat/resp/command_client.h"

#include <string_view>

#include "seshat/base/check.h"

namespace seshat {

std::shared_ptr<CommandClient> CommandClient::Make(RequestHandlerFactory& factory,
                                                   Executor& executor, PeerAddress peer) {
  // It ends on the executor: the last owner may be inside of a call from the handler, or on another
  // thread.
  return {new CommandClient(factory, executor, std::move(peer)),
          [&executor](CommandClient* client) {
            executor.Dispatch([owned = std::unique_ptr<CommandClient>(client)] {});
          }};
}

CommandClient::CommandClient(RequestHandlerFactory& factory, Executor& executor, PeerAddress peer)
    : factory_(factory), executor_(executor), peer_(std::move(peer)) {}

CommandClient::~CommandClient() {
  if (handler_ != nullptr) handler_->OnClosed();
}

void CommandClient::Ask(std::vector<Command> commands, Done done) {
  SESHAT_CHECK(!commands.empty());
  executor_.Dispatch(
      [self = shared_from_this(), commands = std::move(commands),
       done = std::move(done)]() mutable { self->Begin(commands, std::move(done)); });
}

void CommandClient::Begin(const std::vector<Command>& commands, Done done) {
  SESHAT_CHECK(done_ == nullptr);
  wanted_ = commands.size();
  done_ = std::move(done);
  if (handler_ == nullptr && closed_because_.empty()) {
    handler_ = factory_.Accept(peer_, *this, executor_, closed_because_);
    if (handler_ != nullptr) reply_charge_.emplace(handler_->memory(), MemoryUse::kOutput);
  }
  if (closed_because_.empty() && handler_->memory() != nullptr) {
    std::size_t bytes = 0;
    for (const std::string& word : commands.back()) bytes += word.size();
    // The caller has read the whole request, so waiting would only hold its memory.
    if (!handler_->memory()->Admit(bytes)) {
      closed_because_ = "OOM no room for a large request now (mem_clients_limit); not applied";
    }
  }
  if (closed_because_.empty()) {
    std::vector<std::vector<std::string_view>> words;
    for (const Command& command : commands) words.emplace_back(command.begin(), command.end());
    const std::vector<Arguments> requests(words.begin(), words.end());
    handler_->OnRequests(requests);
  }
  FinishIfComplete();
}

void CommandClient::Send(std::string bytes) {
  if (IsBackedUp() && done_ == nullptr) return;
  reply_bytes_ += 2 * bytes.size();  // the response, and its serialized form
  reply_charge_->Set(reply_bytes_);
  decoder_.Feed(bytes);
  while (true) {
    Result<std::optional<Reply>> reply = decoder_.Next();
    SESHAT_CHECK_MSG(reply, "the node's own reply does not decode");
    if (!reply->has_value()) break;
    replies_.push_back(**std::move(reply));
  }
  FinishIfComplete();
}

void CommandClient::CloseAfterFlush() {
  if (closed_because_.empty()) closed_because_ = "UNKNOWN outcome: the node closed the connection";
  FinishIfComplete();
}

void CommandClient::CutOff(std::string_view reason) {
  if (closed_because_.empty()) closed_because_ = CutOffError(reason);
  CloseAfterFlush();
  if (cancel_) cancel_();
}

void CommandClient::NoteProgress() {
  if (ClientMemory* const memory = handler_->memory()) memory->NoteProgress();
}

void CommandClient::FinishIfComplete() {
  if (done_ == nullptr) return;
  if (!closed_because_.empty()) replies_.resize(wanted_, Reply::Error(closed_because_));
  if (replies_.size() < (IsBackedUp() ? 1 : wanted_)) return;
  std::exchange(done_, nullptr)(std::exchange(replies_, {}));
}

}  // namespace seshat
