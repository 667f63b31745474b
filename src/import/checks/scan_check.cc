#include "checks/scan_check.h"

#include <string_view>

#include "import_failure.h"
#include "source_primaries.h"
#include "verify.h"

namespace seshat {
namespace {

constexpr std::string_view kScanAdvice =
    "changed while it was read with SCAN, so the copy may be incomplete; stop its writers, empty "
    "the target, and import again";

}  // namespace

void ScanCheck::Begin(const RedisEndpoint& server) {
  std::optional<SourceState> state = ReadStateWithWriteCount(server);
  const MutexLock lock(mutex_);
  scans_.emplace_back(server, std::move(state));
}

void ScanCheck::RequireUnchanged(ImportRun& run) const {
  std::vector<Scan> scans;
  {
    const MutexLock lock(mutex_);
    scans = scans_;
  }
  bool is_unchanged = true;
  for (const auto& [server, before] : scans) {
    const std::optional<SourceState> after = ReadStateWithWriteCount(server);
    const bool can_tell = before && after && before->last_save == after->last_save;
    if (can_tell && before->write_count == after->write_count) continue;
    if (can_tell && run.rules.filter.IncludesAll()) {
      FailImport(ErrorCode::kIo, "{} {}", server.Name(), kScanAdvice);
    }
    is_unchanged = false;
  }
  if (is_unchanged) return;
  Verification(run, FindPrimaries({*run.options.server})).CompareKeysOfSource();
  if (run.report.finding_count() > 0) FailImport(ErrorCode::kIo, "the source {}", kScanAdvice);
}

}  // namespace seshat
