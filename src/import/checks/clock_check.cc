#include "checks/clock_check.h"

#include <cstdint>
#include <cstdlib>
#include <optional>
#include <string>
#include <string_view>

#include "held_expiry.h"
#include "import_failure.h"
#include "seshat/base/integer_text.h"

namespace seshat {
namespace {

// The difference at which `seshat status` reports a problem.
constexpr std::int64_t kClockDifferenceMsMax = 5000;

// From this machine's clock.
struct ClockOffset {
  std::int64_t ms = 0;
  std::int64_t error_ms = 0;
};

// 0 for an error.
std::int64_t MillisOfTime(const Reply& time) {
  return ParseInteger(ItemOf(time, 0).text).value_or(0) * 1000 +
         ParseInteger(ItemOf(time, 1).text).value_or(0) / 1000;
}

ClockOffset OffsetOfAnswer(std::int64_t answer_ms, UnixMillis asked_at) {
  const std::int64_t half_trip_ms = (WallClockNow().value - asked_at.value) / 2;
  return {answer_ms - asked_at.value - half_trip_ms, half_trip_ms};
}

void CompareClocks(ClockOffset target, ClockOffset other, std::string_view name) {
  const std::int64_t difference_ms = std::abs(target.ms - other.ms);
  if (difference_ms <= kClockDifferenceMsMax + target.error_ms + other.error_ms) return;
  const bool is_ahead = target.ms > other.ms;
  FailImport(ErrorCode::kFailedPrecondition,
             "the target's clock is {} s {} that of {}, so keys would expire too {}; correct the "
             "wrong clock (for the target: seshat clock correct)",
             (difference_ms + 500) / 1000, is_ahead ? "ahead of" : "behind", name,
             is_ahead ? "early" : "late");
}

// INFO has the time from Redis 6.2. None: the server does not tell.
std::optional<ClockOffset> OffsetByInfo(ServerLink& link) {
  const UnixMillis asked_at = WallClockNow();
  const std::optional<std::int64_t> time_us =
      ParseInteger(InfoField(link.Try({"INFO", "server"}), "server_time_usec"));
  if (!time_us) return std::nullopt;
  return OffsetOfAnswer(*time_us / 1000, asked_at);
}

std::optional<ClockOffset> OffsetByTime(ServerLink& link) {
  const UnixMillis asked_at = WallClockNow();
  const std::int64_t time_ms = MillisOfTime(link.Try({"TIME"}));
  if (time_ms == 0) return std::nullopt;
  return OffsetOfAnswer(time_ms, asked_at);
}

}  // namespace

void RequireSameClocks(ServerClient& target, ServerLink* source, ImportReport& report) {
  std::optional<ClockOffset> of_target;
  target.Retry([&](ServerLink& link) {
    of_target = OffsetByTime(link);
    if (!of_target) of_target = OffsetByInfo(link);
  });
  if (!of_target) {
    return report.Notice("warning: the target's clock was not checked, which needs TIME or INFO");
  }
  CompareClocks(*of_target, {}, "this machine");
  if (source == nullptr) return;

  std::optional<ClockOffset> of_source = OffsetByInfo(*source);
  if (!of_source) of_source = OffsetByTime(*source);
  if (of_source) CompareClocks(*of_target, *of_source, source->name());
}

}  // namespace seshat
