// Keyspace events: how Redis names what a command did to its keys.
#pragma once

#include <span>

#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/client_events.h"

namespace seshat {

// Gives events to the `changes` of one run of a command. Their class follows from the command's
// category. A removed key gets "del", after the command's event if that took its last element.
// Source: Redis 7.0.15, the calls of notifyKeyspaceEvent.
void NameEvents(const CommandSpec& spec, Arguments arguments, EventNames names,
                std::span<KeyChange> changes);

}  // namespace seshat
