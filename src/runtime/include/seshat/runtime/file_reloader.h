// Reloads credentials from their files, and reports files that stay unusable.
#pragma once

#include <functional>
#include <string>

#include "seshat/base/error.h"
#include "seshat/base/mutex.h"
#include "seshat/ports/auditor.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/metrics.h"
#include "seshat/runtime/real_ports.h"

namespace seshat {

struct ReloadedFiles {
  std::string name;  // of the thread, and in messages
  std::string log_target;
  Gauge* is_failing = nullptr;
  Auditor* auditor = nullptr;
  // Reads the files and uses them. If it fails, the previous content must stay in use.
  // Returns whether they have changed.
  std::function<Result<bool>()> reload;
};

// Reads the files once a second. That notices every way of replacing them, including the symbolic
// links of a Kubernetes secret. Threads: thread-safe.
class FileReloader {
 public:
  FileReloader(ReloadedFiles files, Clock& clock);

  // Reads the files now. Errors: those of `reload`.
  Status Reload();
  // Why the last poll failed; empty if it did not.
  std::string failure() const;

 private:
  Status Read() const;
  void Poll();
  void Audit(AuditOutcome outcome) const;

  const ReloadedFiles files_;

  mutable Mutex mutex_;
  std::string failure_ SESHAT_GUARDED_BY(mutex_);

  bool is_failure_logged_ = false;  // owned by executor_
  ThreadExecutor executor_;         // last: its thread uses the members above
};

}  // namespace seshat
