#include "seshat/operations/console_session.h"

#include <fmt/format.h>

#include <chrono>
#include <cstddef>
#include <future>
#include <string_view>
#include <utility>

#include "seshat/base/try.h"
#include "seshat/clients/console_address.h"

namespace seshat {
namespace {

constexpr Duration kConsoleSessionTimeout = std::chrono::seconds(5);
constexpr std::string_view kPasswordRequired =
    "NOAUTH Log in as a user that has a password. Without a password, this list is shown only at "
    "localhost on the node's own machine.";

}  // namespace

ConsoleResult<void> ConsoleSession::LogIn(const ConsoleCaller& caller, Executor& executor) {
  if (!caller.is_local && !caller.login) return ConsoleRefusal(kPasswordRequired);
  client_ = CommandClient::Make(service_, executor,
                                {.remote = caller.address,
                                 .local = std::string(kConsoleAddress),
                                 .is_loopback = caller.is_local,
                                 .can_be_redirected = false});
  user_ = caller.login ? caller.login->user : "default";
  if (caller.login) {
    SESHAT_TRY(Run({"AUTH", user_, caller.login->password}));
  } else {
    // Both fail unless a new connection is logged in as `default`. HELLO needs no right, but in
    // Sentinel mode it needs a leader.
    SESHAT_TRY(Run({MayRun({"PING"}) ? "PING" : "HELLO"}));
  }
  // AUTH accepts any password for a user that has none. Protected mode is not enough here: this
  // port is open to browsers, and asks for no client certificate.
  if (!caller.is_local && !service_.NeedsPassword(user_)) return ConsoleRefusal(kPasswordRequired);
  return {};
}

ConsoleResult<std::vector<Reply>> ConsoleSession::RunAll(std::vector<Command> commands) {
  if (commands.empty()) return {};
  const auto promise = std::make_shared<std::promise<std::vector<Reply>>>();
  std::future<std::vector<Reply>> future = promise->get_future();
  client_->Ask(std::move(commands),
               [promise](std::vector<Reply> replies) { promise->set_value(std::move(replies)); });
  while (future.wait_for(std::chrono::milliseconds(50)) != std::future_status::ready) {
    if (is_stopping_) return ConsoleRefusal("TRYAGAIN the node is shutting down");
    if (age() > kConsoleSessionTimeout) {
      return ConsoleRefusal("TRYAGAIN no reply in time; a shard may have no quorum");
    }
  }
  std::vector<Reply> replies = future.get();
  for (const Reply& reply : replies) {
    if (reply.IsError()) return ConsoleRefusal(reply.text);
  }
  return replies;
}

ConsoleResult<Reply> ConsoleSession::Run(Command command) {
  SESHAT_TRY_ASSIGN(std::vector<Reply> replies, RunAll({std::move(command)}));
  return std::move(replies[0]);
}

ConsoleResult<std::vector<Reply>> ConsoleSession::RunPermitted(
    const std::vector<Command>& commands) {
  std::vector<Command> permitted;
  std::vector<std::size_t> positions;
  for (std::size_t i = 0; i < commands.size(); ++i) {
    if (!MayRun(commands[i])) continue;
    permitted.push_back(commands[i]);
    positions.push_back(i);
  }
  SESHAT_TRY_ASSIGN(std::vector<Reply> received, RunAll(std::move(permitted)));
  std::vector<Reply> replies(commands.size());
  for (std::size_t i = 0; i < positions.size(); ++i) replies[positions[i]] = std::move(received[i]);
  return replies;
}

Permission ConsoleSession::PermissionFor(const Command& command) const {
  return service_.PermissionOf(user_, command);
}

ConsoleResult<void> ConsoleSession::Require(const Command& command) const {
  if (MayRun(command)) return {};
  return ConsoleRefusal(
      fmt::format("NOPERM User {} has no permissions to run {}", user_, fmt::join(command, " ")));
}

}  // namespace seshat
