#include "seshat/runtime/server_calls.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/base/try.h"
#include "seshat/net/blocking_connection.h"
#include "seshat/resp/reply_decoder.h"
#include "seshat/resp/reply_encoder.h"

namespace seshat {
namespace {

// Of a wait that cannot be interrupted when the node stops.
constexpr Duration kSendWaitMax = std::chrono::seconds(10);
constexpr Duration kReceiveWaitStep = std::chrono::milliseconds(100);
// The commands of MIGRATE have replies of one line.
constexpr ReplyLimits kOneLine{.depth_max = 1, .items_max = 1, .bytes_max = 64 << 10};

// Threads: owned by its user.
class ServerDialogue {
 public:
  ServerDialogue(BlockingConnection socket, Duration timeout, const std::atomic<bool>& is_stopping)
      : socket_(std::move(socket)), timeout_(timeout), is_stopping_(is_stopping) {}

  Result<std::vector<Reply>> Ask(const std::vector<ServerCall::Command>& commands) {
    for (const ServerCall::Command& command : commands) {
      std::string request;
      EncodeArrayHeader(command.size(), request);
      for (const std::string& word : command) EncodeBulk(word, request);
      if (Status sent = socket_.Send(request, std::min(timeout_, kSendWaitMax)); !sent)
        return Broken("writing to", sent.error());
    }
    std::vector<Reply> replies;
    while (replies.size() < commands.size()) {
      Result<Reply> reply = Receive();
      if (!reply) return Broken("reading from", reply.error());
      replies.push_back(*std::move(reply));
    }
    return replies;
  }

 private:
  static std::unexpected<Error> Broken(const std::string& doing, const Error& why) {
    return MakeError(ErrorCode::kIo,
                     "error or timeout " + doing + " target instance: " + why.message());
  }

  Result<Reply> Receive() {
    std::array<char, 4096> buffer;
    for (Duration waited{0}; !is_stopping_;) {
      SESHAT_TRY_ASSIGN(std::optional<Reply> reply, decoder_.Next());
      if (reply) return *std::move(reply);
      const Duration step = std::min(kReceiveWaitStep, timeout_ - waited);
      const Result<std::size_t> bytes = socket_.Receive(buffer, step);
      if (bytes && *bytes == 0) return MakeError(ErrorCode::kIo, "it closed the connection");
      if (bytes) {
        decoder_.Feed(std::string_view(buffer.data(), *bytes));
      } else if (waited += step;
                 bytes.error().code() != ErrorCode::kDeadlineExceeded || waited >= timeout_) {
        return std::unexpected(bytes.error());
      }
    }
    return MakeError(ErrorCode::kCancelled, "this node is stopping");
  }

  BlockingConnection socket_;
  const Duration timeout_;
  const std::atomic<bool>& is_stopping_;
  RespDecoder decoder_{kOneLine};
};

}  // namespace

void ServerCalls::Call(ServerCall call, UniqueFunction<void(Result<std::vector<Reply>>)> done) {
  thread_.Post(
      [this, call = std::move(call), done = std::move(done)]() mutable { done(Run(call)); });
}

Result<std::vector<Reply>> ServerCalls::Run(const ServerCall& call) const {
  if (is_stopping_) return MakeError(ErrorCode::kUnavailable, "this node is stopping");
  Result<BlockingConnection> socket = BlockingConnection::Dial(
      call.host, std::to_string(call.port), nullptr, std::min(call.timeout, kSendWaitMax));
  if (!socket) {
    return MakeError(ErrorCode::kUnavailable,
                     "error or timeout connecting to target instance: " + socket.error().message());
  }
  ServerDialogue dialogue(*std::move(socket), call.timeout, is_stopping_);
  SESHAT_TRY_ASSIGN(const std::vector<Reply> setup, dialogue.Ask(call.setup));
  const auto failed = std::ranges::find_if(setup, &Reply::IsError);
  if (failed != setup.end()) return std::vector<Reply>(call.commands.size(), *failed);
  return dialogue.Ask(call.commands);
}

}  // namespace seshat
