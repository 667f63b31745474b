#include "seshat/runtime/file_reloader.h"

#include <fmt/format.h>

#include <chrono>
#include <future>
#include <utility>

#include "seshat/base/try.h"
#include "seshat/ports/periodic_task.h"
#include "seshat/telemetry/log.h"

namespace seshat {

FileReloader::FileReloader(ReloadedFiles files, Clock& clock)
    : files_(std::move(files)), executor_(files_.name, clock) {
  RunPeriodically(executor_, clock, std::chrono::seconds(1), [this] {
    Poll();
    return true;
  });
}

Status FileReloader::Reload() {
  // On the executor, so that a poll that read older files cannot finish later.
  std::promise<Status> promise;
  std::future<Status> result = promise.get_future();
  executor_.Post([this, promise = std::move(promise)]() mutable { promise.set_value(Read()); });
  return result.get();
}

std::string FileReloader::failure() const {
  MutexLock lock(mutex_);
  return failure_;
}

Status FileReloader::Read() const {
  SESHAT_TRY_ASSIGN(const bool has_changed, files_.reload());
  if (has_changed) Audit(AuditOutcome::kOk);
  return {};
}

void FileReloader::Audit(AuditOutcome outcome) const {
  files_.auditor->Record(
      {.via = "file", .action = "reload", .object = files_.name, .outcome = outcome});
}

void FileReloader::Poll() {
  const Status reloaded = Read();
  const std::string why = reloaded ? "" : reloaded.error().message();
  // A renewal writes the files one at a time, so a failure counts only when it is seen twice.
  bool is_repeated = false;
  {
    MutexLock lock(mutex_);
    is_repeated = std::exchange(failure_, why) == why;
  }
  if (!is_repeated) is_failure_logged_ = false;
  if (reloaded) {
    files_.is_failing->Set(0);
  } else if (is_repeated && !std::exchange(is_failure_logged_, true)) {
    files_.is_failing->Set(1);
    Log(LogLevel::kError, files_.log_target,
        fmt::format("keeping the previous {}: {}", files_.name, why));
    Audit(AuditOutcome::kFailed);
  }
}

}  // namespace seshat
