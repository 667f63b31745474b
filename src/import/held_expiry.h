// Held expiry. While commands are replayed, only the source may expire keys and fields: a target
// that did so would lose a key whose PERSIST is still on its way.
//
// SESHAT.EXPIRY holds and releases expiry, each time in a transaction with the checkpoint, so an
// importer that was taken over can do neither.
//
// An earlier release may have left a copy whose times are instead shifted far into the future. They
// lie in a range that no real time uses, so the scan that moves them back can be repeated.
#pragma once

#include <algorithm>
#include <string_view>

#include "checkpoint.h"
#include "import_report.h"
#include "import_target.h"
#include "server_client.h"
#include "seshat/base/time.h"

namespace seshat {

inline constexpr std::string_view kExpiryCommand = "SESHAT.EXPIRY";

// The time that the target gets, for which 0 would mean no TTL.
inline UnixMillis HeldTime(UnixMillis time) {
  return std::max(time, UnixMillis{1});
}

// These throw ImportFailure.

// By SESHAT.EXPIRY. False if the target does not tell.
bool IsExpiryHeld(ServerClient& target);
// Fails if expiry was released during the replay of the target's checkpoint.
void RequireHeldExpiry(ImportTarget& target);
// Begins the phase kCutover, and lets the target expire keys. Can be repeated. Throws TakenOver.
void ReleaseExpiry(ImportTarget& target, ImportReport& report);

// By this machine's clock.
UnixMillis WallClockNow();

}  // namespace seshat
