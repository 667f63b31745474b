#include "archive_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include "seshat/base/byte_text.h"

namespace seshat {
namespace {

// A minute by default, which is longer than an election.
constexpr std::uint64_t kArchiveIntervalsMax = 12;

}  // namespace

void AddArchiveReport(const ArchiveSettings& settings, const ArchiveStatus& status,
                      v1::StatusReport& report) {
  v1::ArchiveHealth& archive = *report.mutable_archive();
  // A path may have bytes that are not UTF-8, and a protobuf string may not.
  archive.set_location(EscapeUserText(settings.store.url));
  archive.set_oldest_ms(status.oldest.value);
  archive.set_newest_ms(status.newest.value);
  archive.set_age_ms(status.age / std::chrono::milliseconds(1));
  archive.set_gaps(status.gaps);
  archive.set_held_log_bytes(status.held_log_bytes);
  archive.set_problem(EscapeUserText(status.problem));

  const Duration age_max =
      std::max<Duration>(std::chrono::milliseconds(kArchiveIntervalsMax * settings.interval_ms),
                         std::chrono::seconds(10));
  const bool is_empty = status.newest == UnixMillis();
  if (status.age <= age_max && !(is_empty && status.failures > 0)) {
    if (!status.problem.empty()) report.add_problems("archive: " + archive.problem());
    return;
  }
  report.add_problems((is_empty
                           ? "the archive has no known restorable moment"
                           : fmt::format("the archive is {} s behind", archive.age_ms() / 1000)) +
                      (status.problem.empty() ? "" : ": " + archive.problem()));
}

void ExportArchiveMetrics(const ArchiveStatus& status, const ArchiveStatus& previous,
                          Metrics& metrics) {
  metrics.GetGauge("archive_age_seconds", "The age of the newest restorable moment.", {})
      .Set(std::chrono::duration<double>(status.age).count());
  metrics.GetGauge("archive_problem", "1 while the status shows a problem of the archive.", {})
      .Set(status.problem.empty() ? 0 : 1);
  metrics.GetGauge("archive_gaps", "Periods within the retention that cannot be restored.", {})
      .Set(static_cast<double>(status.gaps));
  metrics.GetGauge("archive_held_log_bytes", "Log that is kept until it is archived.", {})
      .Set(static_cast<double>(status.held_log_bytes));
  metrics.GetCounter("archive_uploaded_bytes_total", "Bytes archived, before compression.", {})
      .Increment(static_cast<double>(status.uploaded_bytes - previous.uploaded_bytes));
  metrics.GetCounter("archive_failures_total", "Failed operations on the archive.", {})
      .Increment(static_cast<double>(status.failures - previous.failures));
}

}  // namespace seshat
