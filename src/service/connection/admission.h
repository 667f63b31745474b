// Whether a connection may run a command now. Each check gives the error reply, or nothing.
// Source: Redis 7.0.15, processCommand and acl.c.
#pragma once

#include <optional>
#include <string_view>

#include "connection/session.h"

namespace seshat {

// Breaks an open transaction, or discards it if the command is EXEC. Returns the reply. `spec` is
// null for an unknown command.
Reply Reject(Session& session, const CommandSpec* spec, Reply why);
// What is refused between MULTI and EXEC breaks the transaction.
std::optional<Reply> RefusalOf(Session& session, const CommandSpec& spec, Arguments arguments);
// For all that EXEC is to run.
std::optional<Reply> RefusalOfQueued(const Session& session);
// For one command of EXEC: its user's rules may have changed since it was queued.
std::optional<Reply> DenialInExec(const Session& session, const QueuedCommand& queued);

// Whether CLIENT PAUSE holds it back.
bool IsPaused(const Session& session, const CommandSpec& spec, Arguments arguments,
              MonotonicTime now);

// AUTH, or HELLO's option: false when it is refused. `command`: as the client wrote its name.
bool Authenticate(Session& session, std::string_view command, std::string_view user,
                  std::string_view password);

// The error for a command that needs the cluster's state while this node cannot use it. It is
// LOADING while the feature level of old data is raised, because clients retry that error.
Reply NoStateReply(const Environment& env);

}  // namespace seshat
