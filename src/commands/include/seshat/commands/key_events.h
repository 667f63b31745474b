// Keyspace events: how Redis names what a command did to its keys.
#pragma once

#include <span>

#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/client_events.h"

namespace seshat {

// `changes` are those of one run of the command, in order. Most events have the command's name.
// Source: Redis 7.0.15, the calls of notifyKeyspaceEvent.
void NameEvents(const CommandSpec& spec, Arguments arguments, std::span<KeyChange> changes);

}  // namespace seshat
