// The commands with which an import prepares all shards of its target.
#pragma once

#include <span>

#include "seshat/commands/command_spec.h"

namespace seshat {

// The scope of both is all slots, and shard 1 even if that has none (ScopeOf).

// SESHAT.EXPIRY HOLD | RELEASE | STATUS: while expiry is held, no key or hash field expires.
// Source: docs/design.md#held-expiry.
Reply ControlExpiry(Transaction& txn, Arguments args);
// SESHAT.RAISEREVISIONS. Source: docs/design.md#restore.
Reply RaiseRevisions(Transaction& txn, Arguments args);

std::span<const CommandSpec> ExpiryHoldCommands();

}  // namespace seshat
