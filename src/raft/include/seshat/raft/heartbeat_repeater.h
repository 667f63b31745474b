// HeartbeatRepeater: keeps a node that is merely busy from being taken for dead.
//
// Groups share their raft threads, and a thread that copies large entries on a saturated CPU can be
// busy for longer than an election timeout. Meanwhile another thread, which does nothing else,
// sends each group's last heartbeat, or last answer to a heartbeat, again. To the receiver this is
// a duplicate such as the network may make: it delays an election or a step-down, but it extends no
// lease and confirms no further read. A node that is dead or frozen repeats nothing.
#pragma once

#include <map>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/raft/message.h"

namespace seshat {

class ControlBatcher;

// Threads: thread-safe. Lifetime: `control` outlives it.
class HeartbeatRepeater {
 public:
  // `stall_max` is as in GroupDriverOptions.
  HeartbeatRepeater(ControlBatcher& control, Duration heartbeat_interval, Duration stall_max)
      : control_(control), heartbeat_interval_(heartbeat_interval), stall_max_(stall_max) {}

  // Notes a message that `group` sends, if it is a heartbeat or the answer to one.
  void Remember(GroupId group, const Message& message, MonotonicTime now) SESHAT_EXCLUDES(mutex_);
  // Call it when the group's leader or term changes, and when the group stops.
  void Forget(GroupId group) SESHAT_EXCLUDES(mutex_);
  // Repeats the messages whose successors are overdue, and sends what waits in `control`. Call it
  // once in each heartbeat interval, but only while this node is behind with its work. Otherwise a
  // follower would go on answering a leader that it no longer hears.
  void RepeatOverdue(MonotonicTime now) SESHAT_EXCLUDES(mutex_);

 private:
  struct Sent {
    Message message = {};
    MonotonicTime next_due = {};
  };

  ControlBatcher& control_;
  const Duration heartbeat_interval_;
  const Duration stall_max_;

  Mutex mutex_;
  std::map<GroupId, std::map<NodeId, Sent>> last_sent_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
