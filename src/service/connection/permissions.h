// What a user's rules refuse: the error replies, and the entries of ACL LOG. Source: Redis 7.0.15.
#pragma once

#include <optional>

#include "connection/session.h"
#include "seshat/commands/command_spec.h"
#include "seshat/resp/reply.h"

namespace seshat {

// Each gives the error reply, or nothing when the user may run it.

// A command that has come from a client.
std::optional<Reply> DenialOf(const Session& session, const CommandSpec& spec, Arguments arguments);
// One that was queued, now that EXEC runs it: the rules may have changed since.
std::optional<Reply> DenialInExec(const Session& session, const QueuedCommand& queued);
// One that a script calls. `user`: who runs the script; null: somebody who may do everything.
std::optional<Reply> DenialInScript(ServiceContext& context, const User* user,
                                    const CommandSpec& spec, Arguments arguments);

// AUTH, or HELLO's option: false when it is refused. `command`: as the client wrote its name.
bool Authenticate(Session& session, std::string_view command, std::string_view user,
                  std::string_view password);

}  // namespace seshat
