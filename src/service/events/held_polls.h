// HeldPolls: other nodes' polls of a replica's EventLog. Each waits here until there is news for
// it.
#pragma once

#include <map>
#include <string>

#include "events/event_pages.h"
#include "routing/router.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"

namespace seshat {

// Threads: thread-safe.
class HeldPolls {
 public:
  using Send = UniqueFunction<void(std::string)>;

  // A node has one poll here: its earlier one is refused. Call Answer next.
  void Add(NodeId from, const EventPoll& poll, MonotonicTime now, Send send)
      SESHAT_EXCLUDES(mutex_);
  // Answers those that have news or have waited long enough. Without a replica it refuses all.
  void Answer(const GroupReplica& replica, MonotonicTime now) SESHAT_EXCLUDES(mutex_);
  bool empty() const SESHAT_EXCLUDES(mutex_);

 private:
  struct Held {
    EventPoll poll = {};
    MonotonicTime until = {};
    Send send = {};
  };

  mutable Mutex mutex_;
  std::map<NodeId, Held> held_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
