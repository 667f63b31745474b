#include "seshat/runtime/clock_lag_file.h"

#include <fmt/format.h>

#include <fstream>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <utility>

#include "seshat/cluster/clock_skew.h"
#include "seshat/storage/replace_file.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

std::optional<std::int64_t> MeasuredLagMs(const std::shared_ptr<GroupDriver>& driver) {
  if (driver == nullptr) return std::nullopt;
  const GroupStatus status = driver->GetStatus();
  if (status.time.value == 0 || status.applied_index < status.commit_at_start || status.fetching) {
    return std::nullopt;
  }
  return -status.clock_skew_ms;
}

}  // namespace

ClockLagFile::ClockLagFile(const std::filesystem::path& data_dir, UnixMillis wall)
    : path_(data_dir / "CLOCK_LAG") {
  std::ifstream file(path_);
  auto shard = GroupId().value();
  std::int64_t lag_ms = 0;
  std::int64_t recorded_ms = 0;
  while (file >> shard >> lag_ms >> recorded_ms && lag_ms > 0 && lag_ms < recorded_ms) {
    // A wall clock that has gone back most of the way was itself wrong, and has been fixed.
    if (wall.value > recorded_ms - lag_ms / 2) lags_ms_[GroupId(shard)] = lag_ms;
  }
}

std::int64_t ClockLagFile::LagMs(GroupId shard) const {
  const MutexLock lock(mutex_);
  const auto found = lags_ms_.find(shard);
  return found == lags_ms_.end() ? 0 : found->second;
}

void ClockLagFile::Record(const std::vector<GroupId>& stored, const GroupRegistry& open,
                          UnixMillis wall) {
  std::map<GroupId, std::int64_t> lags_ms;
  std::string text;
  for (const GroupId shard : stored) {
    const std::int64_t lag_ms = MeasuredLagMs(open.Find(shard)).value_or(LagMs(shard));
    if (lag_ms <= kClockSkewMsMax) continue;
    lags_ms[shard] = lag_ms;
    text += fmt::format("{} {} {}\n", shard.value(), lag_ms, wall.value);
  }
  {
    const MutexLock lock(mutex_);
    lags_ms_ = std::move(lags_ms);
  }
  if (text.empty()) {
    std::error_code error;
    if (may_exist_) std::filesystem::remove(path_, error);
    may_exist_ = static_cast<bool>(error);
    return;
  }
  may_exist_ = true;
  const Status written = ReplaceFile(path_, text);
  if (!std::exchange(has_failed_, !written) && !written) {
    Log(LogLevel::kWarn, "node",
        "cannot record the clock's lag; correct the clock before a restart",
        {{"why", written.error().message()}});
  }
}

}  // namespace seshat
