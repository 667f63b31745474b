// SESHAT.EXPIRY HOLD | RELEASE | STATUS: while expiry is held, no key or hash field expires.
// Source: docs/design.md#held-expiry.
#pragma once

#include <span>

#include "seshat/commands/command_spec.h"

namespace seshat {

// Its scope is all slots, and shard 1 even if that has none (ScopeOf).
Reply ControlExpiry(Transaction& txn, Arguments args);

std::span<const CommandSpec> ExpiryHoldCommands();

}  // namespace seshat
