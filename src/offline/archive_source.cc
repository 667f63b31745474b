#include "seshat/offline/archive_source.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "seshat/archive/clock_readings.h"
#include "seshat/base/try.h"
#include "seshat/runtime/real_ports.h"
#include "seshat/runtime/retry.h"

namespace seshat {
namespace {

// A healthy archive has a write this long after it was made, with the default interval.
constexpr std::int64_t kUploadDelayMs = 10'000;
constexpr std::size_t kDownloadsAhead = 8;

UnixMillis NewestWallTime(const ArchiveCatalog& catalog) {
  return ReadingAt(catalog.head(), catalog.Newest()).time;
}

// The archive cannot know since when the clocks were wrong, so the user has to decide.
void WarnOfWrongClocks(const ArchiveCatalog& catalog, UnixMillis time, UnixMillis moment,
                       UnixMillis now, const RestoreOutput& output) {
  const UnixMillis newest = NewestWallTime(catalog);
  if (newest.value > now.value + 2 * kUploadDelayMs) {
    output.notice(
        fmt::format("The cluster's clocks were ahead of this one: the archive ends at {}.",
                    LocalTimeText(newest)));
  }
  const UnixMillis corrected{time.value + catalog.Newest().value - newest.value};
  if (corrected == moment) return;
  output.notice(
      fmt::format("The cluster's clocks were later set back by {} s. If they were already "
                  "ahead at that time, give \"{}\".",
                  (corrected.value - moment.value) / 1000, MomentText(catalog, corrected)));
}

// An idle or stopped cluster uploads nothing, so a timeout is no error.
Status AwaitUploads(ArchiveCatalog& catalog, UnixMillis time, UnixMillis now,
                    const RestoreOutput& output) {
  const std::chrono::milliseconds timeout(time.value + kUploadDelayMs - now.value);
  if (NewestWallTime(catalog) >= time || timeout.count() <= 0) return {};
  output.notice("Waiting for the newest uploads.");
  Retry retry({.delay = std::chrono::milliseconds(250), .timeout = timeout});
  while (NewestWallTime(catalog) < time && retry.Wait()) SESHAT_TRY(catalog.Refresh());
  return {};
}

Result<UnixMillis> MomentBeforeFlush(const ArchiveCatalog& catalog, UnixMillis asked_at) {
  if (catalog.head().flushes().empty()) {
    return MakeError(
        ErrorCode::kNotFound,
        fmt::format("the archive lists no FLUSHALL or FLUSHDB between {} and {}",
                    MomentText(catalog, catalog.Oldest()), MomentText(catalog, catalog.Newest())));
  }
  const v1::ArchiveInterval& flush = *catalog.head().flushes().rbegin();
  const UnixMillis known_from{catalog.head().flushes_known_from_ms()};
  const bool is_interrupted = flush.before_ms() < known_from.value;
  if (!is_interrupted && NewestWallTime(catalog) >= asked_at) return UnixMillis{flush.after_ms()};
  const std::string cause =
      is_interrupted ? "a gap or a restart before " + MomentText(catalog, known_from)
                     : "the end of the archive at " + MomentText(catalog, catalog.Newest());
  return MakeError(
      ErrorCode::kFailedPrecondition,
      fmt::format("to undo the last listed flush, give --at \"{}\"; {} may hide a later one",
                  MomentText(catalog, {flush.after_ms()}), cause));
}

std::unexpected<Error> NoArchive(ObjectStore& store, std::string_view id_prefix) {
  std::string message = store.Location() + " holds no archive";
  if (!id_prefix.empty()) {
    message += fmt::format(" of cluster {}", id_prefix);
  } else if (const auto backups = store.List("backup-", ""); backups && !backups->objects.empty()) {
    const std::string& name = backups->objects.back().name;
    message += fmt::format("; to restore a backup, append its name, such as {:?}",
                           name.substr(0, name.find('/')));
  }
  return MakeError(ErrorCode::kNotFound, std::move(message));
}

}  // namespace

Result<UnixMillis> ResolveRestoreTime(ArchiveCatalog& catalog, const RestoreTime& at,
                                      const RestoreOutput& output) {
  if (at.kind == RestoreTime::Kind::kLatest) return catalog.Newest();
  if (at.kind == RestoreTime::Kind::kBeforeFlush) {
    SESHAT_TRY(AwaitUploads(catalog, at.time, at.time, output));
    return MomentBeforeFlush(catalog, at.time);
  }
  const UnixMillis now = SystemClock().WallNow();
  if (!at.clock) {
    if (at.time > std::max(now, NewestWallTime(catalog))) {
      return MakeError(ErrorCode::kInvalidArgument, LocalTimeText(at.time) + " is in the future");
    }
    SESHAT_TRY(AwaitUploads(catalog, at.time, now, output));
  }
  SESHAT_TRY_ASSIGN(const UnixMillis moment, MomentOf(catalog.head(), {at.time, at.clock}));
  if (!at.clock) WarnOfWrongClocks(catalog, at.time, moment, now, output);
  return moment;
}

std::string MomentText(const ArchiveCatalog& catalog, UnixMillis moment) {
  const ClockReading reading = ReadingAt(catalog.head(), moment);
  return LocalTimeText(reading.time) + reading.Suffix();
}

Result<ArchiveSource> OpenArchive(std::shared_ptr<ObjectStore> store, std::string_view id_prefix) {
  SESHAT_TRY_ASSIGN(std::vector<std::string> ids, ListArchivedClusters(*store));
  std::erase_if(ids, [&](const std::string& id) { return !id.starts_with(id_prefix); });
  if (ids.empty()) return NoArchive(*store, id_prefix);
  if (ids.size() > 1) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("{} holds several clusters: {}. Choose one with --source-cluster; "
                                 "`seshat archive list` shows their times",
                                 store->Location(), fmt::join(ids, ", ")));
  }
  ArchiveCatalog catalog(*store, ids.front(), kDownloadsAhead);
  SESHAT_TRY(catalog.Refresh());
  if (catalog.IsEmpty()) {
    return MakeError(ErrorCode::kNotFound,
                     fmt::format("cluster {} has no restorable moment yet", ids.front()));
  }
  return ArchiveSource{std::move(store), ids.front(), std::move(catalog)};
}

Result<RestorePoint> ChooseRestorePoint(ArchiveSource& source, const RestoreTime& at,
                                        const RestoreOutput& output) {
  SESHAT_TRY_ASSIGN(const UnixMillis time, ResolveRestoreTime(source.catalog, at, output));
  SESHAT_TRY_ASSIGN(RestorableCut cut, source.catalog.CutAt(time));
  const UnixMillis moment = std::min(time, cut.until);
  if (time > source.catalog.Newest()) {
    output.notice(fmt::format("The archive ends at {}. Any later writes are not restored.",
                              MomentText(source.catalog, moment)));
  }
  return RestorePoint{.cut = std::move(cut), .moment = moment};
}

}  // namespace seshat
