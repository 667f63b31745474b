// Reads and messages that travel through the log with the writes of their pipeline. Nodes send them
// from kFeatureLevelResilient on. Source: docs/design.md#pipelines.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/client_events.h"
#include "seshat/keyspace/command_budget.h"
#include "seshat/resp/reply.h"

namespace seshat {

// The budget of a read with CommandOrigin::is_bounded. Part of the format.
CommandBudget BoundedReadBudget();
// Whether the reply is short enough for such a read.
bool FitsBoundedRead(const Reply& reply);

// SESHAT.MESSAGE is_for_shard channel text session number: the log's copy of a PUBLISH. No client
// can send it.
inline constexpr std::string_view kLoggedMessage = "seshat.message";
std::string EncodeLoggedMessage(const PublishedMessage& message);
std::span<const CommandSpec> PipelinedCommands();

}  // namespace seshat
