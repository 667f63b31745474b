// Whether a connection may run a command now.
#pragma once

#include <optional>

#include "connection/session.h"
#include "seshat/commands/command_spec.h"
#include "seshat/resp/reply.h"

namespace seshat {

// Of the commands in a transaction; the others are this node's own.
inline bool IsForLog(const CommandSpec& spec) {
  return spec.run != nullptr || Has(spec.flags, CommandFlag::kRunsScripts);
}

// Whether CLIENT PAUSE WRITE holds it back.
bool MayWrite(const CommandSpec& spec, Arguments arguments);

// Whether it is XREAD or XREADGROUP with BLOCK.
bool BlocksOnStream(const CommandSpec& spec, Arguments arguments);
// Whether it blocks for what comes after `$` in one stream. A read could find nothing.
bool IsSureToWait(const CommandSpec& spec, Arguments arguments);

// This node's busy-reply-threshold.
Duration BusyThreshold(const ServiceContext& context);
// BUSY, while a script runs on this node for longer than that.
std::optional<Reply> LocalBusyReply(const ServiceContext& context);
// The same, or on a leader to which this node has forwarded a script.
std::optional<Reply> BusyReply(const ServiceContext& context);
// FUNCTION STATS of the script that BusyReply is about.
std::optional<Reply> BusyStatistics(const ServiceContext& context);

// The error reply, or nothing. What is refused between MULTI and EXEC breaks the transaction.
std::optional<Reply> RefusalOf(Session& session, const CommandSpec& spec, Arguments arguments);
// The same for what EXEC is to run.
std::optional<Reply> RefusalOfQueued(const Session& session);
// Between MULTI and EXEC all other commands are queued.
bool RunsInMulti(const CommandSpec& spec);

}  // namespace seshat
