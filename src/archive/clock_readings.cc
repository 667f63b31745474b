#include "seshat/archive/clock_readings.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <vector>

#include "archive_format.h"
#include "seshat/archive/catalog.h"

namespace seshat {
namespace {

// Newest first.
std::vector<v1::ArchiveClock> ClocksOf(const v1::ArchiveManifest& head) {
  std::vector<v1::ArchiveClock> clocks(head.clocks().rbegin(), head.clocks().rend());
  if (clocks.empty() || clocks.back().number() == 1) clocks.emplace_back();
  return clocks;
}

}  // namespace

ClockReading ReadingAt(const v1::ArchiveManifest& head, UnixMillis moment) {
  const std::vector<v1::ArchiveClock> clocks = ClocksOf(head);
  const auto clock = std::find_if(clocks.begin(), clocks.end() - 1,
                                  [&](const auto& each) { return each.from_ms() <= moment.value; });
  ClockReading reading{.time = {moment.value - clock->offset_ms()}};
  const Result<UnixMillis> by_default = MomentOf(head, reading);
  if (!by_default || *by_default != moment) reading.clock = clock->number();
  return reading;
}

Result<UnixMillis> MomentOf(const v1::ArchiveManifest& head, const ClockReading& reading) {
  const std::vector<v1::ArchiveClock> clocks = ClocksOf(head);
  std::optional<UnixMillis> skipped;  // by a jump ahead, or while the cluster was down
  for (std::size_t i = 0; i < clocks.size(); ++i) {
    const UnixMillis moment{reading.time.value + clocks[i].offset_ms()};
    if (reading.clock && *reading.clock != clocks[i].number()) continue;
    if (i + 1 < clocks.size() && moment.value < clocks[i].from_ms()) continue;
    if (skipped && moment < OldestMoment(head)) break;
    if (i == 0 || moment.value <= clocks[i - 1].previous_until_ms()) return moment;
    if (!skipped && moment.value < clocks[i - 1].from_ms()) skipped = moment;
  }
  if (skipped) return *skipped;
  return MakeError(ErrorCode::kNotFound,
                   ArchiveTimeText(reading.time) + reading.Suffix() + " is outside the archive");
}

std::string ClockReading::Suffix() const {
  return clock ? fmt::format(" clock {}", *clock) : "";
}

}  // namespace seshat
