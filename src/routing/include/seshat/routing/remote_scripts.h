// RemoteScripts: tells whether a script that this node has forwarded keeps its leader busy, so that
// this node's clients get BUSY as if it ran here.
//
// A leader is polled only while a script sent to it is unanswered for longer than this node's
// busy-reply-threshold. A slow disk or a lost leader therefore never looks like a busy script.
#pragma once

#include <atomic>
#include <cstddef>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/clients/running_script.h"

namespace seshat {

struct Routing;

// Threads: thread-safe. Lifetime: a member of `routing`.
class RemoteScripts {
 public:
  explicit RemoteScripts(Routing& routing) : routing_(routing) {}

  // Around each call that carries scripts, with equal arguments, whatever its result.
  void OnSent(NodeId node, MonotonicTime sent_at) SESHAT_EXCLUDES(mutex_);
  void OnAnswered(NodeId node, MonotonicTime sent_at) SESHAT_EXCLUDES(mutex_);
  // `node` has finished scripts, so what it has reported before is out of date.
  void OnRan(NodeId node) SESHAT_EXCLUDES(mutex_);

  // Null: no leader is busy; that case takes no lock.
  std::shared_ptr<const ScriptStatus> FindBusy() const SESHAT_EXCLUDES(mutex_);

 private:
  // Exists while its timer or poll is pending.
  struct Leader {
    std::multiset<MonotonicTime> unanswered;
    std::shared_ptr<const ScriptStatus> busy;
    bool is_poll_current = false;
  };

  void SchedulePoll(NodeId node);
  void Poll(NodeId node) SESHAT_EXCLUDES(mutex_);
  void OnPolled(NodeId node, std::shared_ptr<const ScriptStatus> busy) SESHAT_EXCLUDES(mutex_);
  // Also discards the answer to a poll in flight.
  void SetBusy(Leader& leader, std::shared_ptr<const ScriptStatus> busy) SESHAT_REQUIRES(mutex_);

  Routing& routing_;
  std::atomic<std::size_t> busy_count_{0};

  mutable Mutex mutex_;
  std::map<NodeId, Leader> leaders_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
