// RunningScript: the script that runs on this node, for those who want to know of it or to end it.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"

namespace seshat {

enum class ScriptKind { kScript, kFunction };

struct LibraryCounts {
  std::size_t libraries = 0;
  std::size_t functions = 0;
};

// A script while it runs.
struct ScriptStatus {
  ScriptKind kind = ScriptKind::kScript;
  std::string name = {};
  std::vector<std::string> command = {};
  Duration duration{0};
  LibraryCounts counts = {};
};

// The BUSY error.
Reply ScriptBusy(ScriptKind kind);

// FUNCTION STATS. `running`: null when nothing runs.
Reply ScriptStatistics(Reply running, const LibraryCounts& counts);
Reply ScriptStatistics(const ScriptStatus& script);

// Threads: thread-safe; Begin and End: the thread that runs scripts.
class RunningScript {
 public:
  // `name`: a script's SHA1, or a function. `command`: the client's; empty: a library is loaded.
  void Begin(ScriptKind kind, std::string_view name, Arguments command, const LibraryCounts& counts,
             MonotonicTime now) SESHAT_EXCLUDES(mutex_);
  void End() SESHAT_EXCLUDES(mutex_);

  // Tells it to stop. False: nothing of that kind runs.
  bool Kill(ScriptKind kind) SESHAT_EXCLUDES(mutex_);
  // Tells it to stop if it has run for `limit`, or has been loading a library for half a second.
  void KillIfOverdue(MonotonicTime now, Duration limit) SESHAT_EXCLUDES(mutex_);
  // Whether KillIfOverdue has stopped the latest script at its `limit`.
  bool is_overdue() const SESHAT_EXCLUDES(mutex_);
  // Tells it to stop, and all that follow.
  void StopAll() SESHAT_EXCLUDES(mutex_);
  // Whether it was told to, which the script itself asks. It may be set for other reasons, too.
  std::atomic<bool>& stop() { return stop_; }

  bool runs() const { return runs_.load(std::memory_order_relaxed); }
  // The reply that others get when one runs for longer than `limit`.
  std::optional<Reply> BusyReply(MonotonicTime now, Duration limit) const SESHAT_EXCLUDES(mutex_);
  // Nothing: none runs. The command is cut off after `command_bytes_max`.
  std::optional<ScriptStatus> Describe(MonotonicTime now,
                                       std::size_t command_bytes_max = SIZE_MAX) const
      SESHAT_EXCLUDES(mutex_);

 private:
  std::atomic<bool> stop_{false};
  std::atomic<bool> runs_{false};  // so that who asks before each command needs no lock

  mutable Mutex mutex_;
  ScriptKind kind_ SESHAT_GUARDED_BY(mutex_) = ScriptKind::kScript;
  std::string name_ SESHAT_GUARDED_BY(mutex_);
  std::vector<std::string> command_ SESHAT_GUARDED_BY(mutex_);
  LibraryCounts counts_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime since_ SESHAT_GUARDED_BY(mutex_);
  bool is_overdue_ SESHAT_GUARDED_BY(mutex_) = false;
  bool all_stop_ SESHAT_GUARDED_BY(mutex_) = false;
};

}  // namespace seshat
