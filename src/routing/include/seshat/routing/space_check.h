// Which commands a leader or coordinator refuses while its disk is nearly full.
// Source: docs/operating.md#disk-space.
#pragma once

#include <optional>
#include <string_view>

#include "seshat/clients/environment.h"
#include "seshat/commands/command_spec.h"
#include "seshat/resp/reply.h"

namespace seshat {

// Whether the command can add data. As in Redis over maxmemory, reads and removals cannot.
bool NeedsSpace(const CommandSpec& spec);
// The same for an encoded DataCommand. A transaction needs space if any of its commands does.
bool NeedsSpace(std::string_view command, const CommandTable& table);

// This node's error for such commands; nothing while it has enough space. Cheap.
std::optional<Reply> SpaceRefusal(const Environment& env);

}  // namespace seshat
