// The moment to restore, as people write and read it. Source: docs/backup.md#choosing-the-moment.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/base/time.h"

namespace seshat {

struct RestoreTime {
  enum class Kind { kLatest, kBeforeFlush, kTime };
  Kind kind = Kind::kLatest;
  UnixMillis time = {};                     // for the first two kinds: when the user asked
  std::optional<std::uint64_t> clock = {};  // as in ClockReading
};

// A time without a zone is in the zone of this process.
// Errors: kInvalidArgument, also for a local time that a clock change skips or repeats.
Result<RestoreTime> ParseRestoreTime(std::string_view text, UnixMillis now);

// "2026-12-29 14:45:07.120 +01:00" or "... UTC", which ParseRestoreTime reads back.
std::string LocalTimeText(UnixMillis time);

}  // namespace seshat
