// Held expiry. While commands are replayed, only the source may expire keys and fields: a target
// that did so would lose a key whose PERSIST is still on its way.
//
// HoldMethod::kCommand: SESHAT.EXPIRY holds and releases expiry, each time in a transaction with
// the checkpoint, so an importer that was taken over can do neither.
//
// HoldMethod::kShift is for a target without that command. It gets each time moved far into the
// future, and the cutover scans all keys to move them back. Shifted times keep their order, and lie
// in a range that no real time may use, so the scan can be repeated. The range ends below the limit
// of HPEXPIREAT, 2^46.
#pragma once

#include <optional>
#include <string_view>

#include "checkpoint.h"
#include "import_report.h"
#include "import_target.h"
#include "server_client.h"
#include "seshat/base/time.h"

namespace seshat {

inline constexpr std::string_view kExpiryCommand = "SESHAT.EXPIRY";

// Why HeldTime can fail.
inline constexpr std::string_view kTimeCannotBeHeld =
    "an expiration time between the years 2445 and 2920, which a replay reserves";

// The time that the target gets.
std::optional<UnixMillis> HeldTime(UnixMillis time, HoldMethod method);
// Undoes a shift. Other times are unchanged.
UnixMillis ReleasedTime(UnixMillis time);

// These throw ImportFailure.

// The best method that the target offers to this user. Changes nothing.
HoldMethod ChooseHoldMethod(ServerClient& target);
// By SESHAT.EXPIRY. False if the target does not tell.
bool IsExpiryHeld(ServerClient& target);
// Fails if expiry was released during the replay of the target's checkpoint.
void RequireHeldExpiry(ImportTarget& target);
// Begins the phase kCutover, and lets the target expire keys. Can be repeated. Throws TakenOver.
void ReleaseExpiry(ImportTarget& target, ImportReport& report);

// By this machine's clock.
UnixMillis WallClockNow();

}  // namespace seshat
