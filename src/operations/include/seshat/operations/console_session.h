// ConsoleSession: the connection on which one console request runs commands as its ACL user.
// Each request has a new one, so a changed or deleted user takes effect at once.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "seshat/admin/console_source.h"
#include "seshat/operations/console_json.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/resp/command_client.h"
#include "seshat/service/service.h"

namespace seshat {

// Threads: owned by its user. Calls block, until five seconds after construction at most.
class ConsoleSession {
 public:
  using Command = CommandClient::Command;

  // Lifetime: the arguments outlive the session.
  ConsoleSession(Service& service, const Clock& clock, const std::atomic<bool>& is_stopping)
      : service_(service), clock_(clock), is_stopping_(is_stopping), started_at_(clock.Now()) {}

  // Must succeed before any other call.
  ConsoleResult<void> LogIn(const ConsoleCaller& caller, Executor& executor);

  // Errors: the first error reply, or a timeout. Run nothing more after one.
  ConsoleResult<Reply> Run(Command command);
  // A pipeline. A command that the user may not run is not sent, and its reply is null.
  ConsoleResult<std::vector<Reply>> RunPermitted(const std::vector<Command>& commands);

  // These run nothing, and leave no entry in ACL LOG.
  Permission PermissionFor(const Command& command) const;
  bool MayRun(const Command& command) const {
    return PermissionFor(command) >= Permission::kGranted;
  }
  // Errors: NOPERM.
  ConsoleResult<void> Require(const Command& command) const;

  const std::string& user() const { return user_; }
  Duration age() const { return clock_.Now() - started_at_; }

 private:
  ConsoleResult<std::vector<Reply>> RunAll(std::vector<Command> commands);

  Service& service_;
  const Clock& clock_;
  const std::atomic<bool>& is_stopping_;
  const MonotonicTime started_at_;
  std::string user_;
  std::shared_ptr<CommandClient> client_;
};

}  // namespace seshat
