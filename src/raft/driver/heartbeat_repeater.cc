#include "seshat/raft/heartbeat_repeater.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "seshat/ports/turn.h"
#include "seshat/raft/control_batcher.h"

namespace seshat {

void HeartbeatRepeater::Remember(GroupId group, const Message& message, MonotonicTime now) {
  if (message.type != MessageType::kHeartbeatRequest &&
      message.type != MessageType::kHeartbeatResponse) {
    return;
  }
  const MutexLock lock(mutex_);
  Sent& sent = last_sent_[group][message.to];
  sent.message = message;
  sent.message.leader_time = {};  // an old reading would mislead the receiver's GroupTime
  sent.next_due = now + std::max(heartbeat_interval_, message.quiet);
}

void HeartbeatRepeater::Forget(GroupId group) {
  const MutexLock lock(mutex_);
  last_sent_.erase(group);
}

void HeartbeatRepeater::RepeatOverdue(MonotonicTime now) {
  std::vector<std::pair<GroupId, Message>> overdue;
  {
    const MutexLock lock(mutex_);
    for (const auto& [group, by_peer] : last_sent_) {
      for (const auto& [peer, sent] : by_peer) {
        const Duration delay = now - sent.next_due;
        if (delay > Duration(0) && delay < stall_max_) overdue.emplace_back(group, sent.message);
      }
    }
  }
  const Turn turn;
  for (const auto& [group, message] : overdue) control_.Add(group, message);
  control_.FlushAll();  // a busy thread has yet to end its turn
}

}  // namespace seshat
