// ScanCheck: whether a copy by SCAN is whole. Unlike a snapshot, SCAN can miss a key that is
// renamed, or read half of a change.
#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "import_run.h"
#include "seshat/base/mutex.h"
#include "source_state.h"

namespace seshat {

// Every call throws ImportFailure. Threads: thread-safe.
class ScanCheck {
 public:
  // Call it before the first SCAN of each server.
  void Begin(const RedisEndpoint& server) SESHAT_EXCLUDES(mutex_);
  // Fails if a server has changed since. Where its statistics cannot tell, or the change may be to
  // keys that were left out, the source is read again and compared with the target.
  void RequireUnchanged(ImportRun& run) const SESHAT_EXCLUDES(mutex_);

 private:
  using Scan = std::pair<RedisEndpoint, std::optional<SourceState>>;

  mutable Mutex mutex_;
  std::vector<Scan> scans_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
