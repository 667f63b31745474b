// AuditLog: writes audit events to the log, at any log level, and to the timeline.
//
// Anyone can cause failures, so they are rate-limited, and the rest is counted. An event that has
// or may have taken effect is always written, except that of a script whose calls are unknown.
#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <string>

#include "seshat/base/mutex.h"
#include "seshat/ports/auditor.h"
#include "seshat/telemetry/timeline.h"

namespace seshat {

// Threads: thread-safe.
class AuditLog final : public Auditor {
 public:
  static constexpr Duration kFlushInterval = std::chrono::seconds(10);
  // Between two flushes. A source is a host, user, action and outcome.
  static constexpr std::size_t kFailuresOfSourceMax = 5;
  static constexpr std::size_t kSourcesMax = 64;

  // Lifetime: `timeline` outlives it.
  explicit AuditLog(Timeline& timeline) : timeline_(timeline) {}

  void Record(AuditEvent event) override SESHAT_EXCLUDES(mutex_);
  // Writes the counts of suppressed failures. Call it every kFlushInterval, and at shutdown.
  void Flush() SESHAT_EXCLUDES(mutex_);

 private:
  struct FailureSource {
    std::size_t written = 0;
    std::optional<AuditEvent> suppressed = {};
  };

  // False: it was counted instead.
  bool Admit(const AuditEvent& failure) SESHAT_EXCLUDES(mutex_);
  void Write(const AuditEvent& event);

  Timeline& timeline_;

  Mutex mutex_;
  std::map<std::string, FailureSource> sources_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
