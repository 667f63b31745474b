// Converts between an archive's moments, which never fall, and the wall clock times that users give
// and see. They are equal until the cluster's clocks are set back.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "seshat/base/error.h"
#include "seshat/base/time.h"

namespace seshat {
namespace v1 {
class ArchiveManifest;
}

struct ClockReading {
  UnixMillis time = {};
  // The number of an ArchiveClock. None: the newest that has shown `time`, or will.
  std::optional<std::uint64_t> clock = {};

  // " clock 2", or empty.
  std::string Suffix() const;
};

// Names the clock only if MomentOf needs it. Pre, for both: `head` has a cut.
ClockReading ReadingAt(const v1::ArchiveManifest& head, UnixMillis moment);
// Errors: kNotFound if the named clock has not shown that time.
Result<UnixMillis> MomentOf(const v1::ArchiveManifest& head, const ClockReading& reading);

}  // namespace seshat
