// Held expiration times. While commands are replayed, only the source may expire keys and fields: a
// target that did so would lose a key whose PERSIST is still on its way. So the target gets each
// time moved far into the future, and the cutover moves it back.
//
// Held times keep their order, and lie in a range that no real time may use. Releasing them can
// therefore be repeated. The range ends below the limit of HPEXPIREAT, 2^46.
#pragma once

#include <optional>
#include <string_view>

#include "checkpoint.h"
#include "import_report.h"
#include "server_client.h"
#include "seshat/base/time.h"

namespace seshat {

// Why HeldTime can fail.
inline constexpr std::string_view kTimeCannotBeHeld =
    "an expiration time between the years 2445 and 2920, which a replay reserves";

std::optional<UnixMillis> HeldTime(UnixMillis time);
// Other times are unchanged.
UnixMillis ReleasedTime(UnixMillis time);

// Releases every held time in the target. Throws ImportFailure.
void ReleaseHeldTimes(ServerClient& target, const ImportCheckpoint& checkpoint,
                      ImportReport& report);

// By this machine's clock.
UnixMillis WallClockNow();

}  // namespace seshat
