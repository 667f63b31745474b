// HeartbeatBatcher: sends the heartbeats of many groups, and their answers, as one payload for each
// peer. Each is still its group's own message, only a moment late, so no rule of Raft or of leases
// changes. Source: docs/design.md#placement.
#pragma once

#include <chrono>
#include <map>
#include <memory>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/transport.h"
#include "seshat/raft/message.h"

namespace seshat {

class MessageBatchWriter;

// Threads: thread-safe. Lifetime: outlives the executor's last task.
class HeartbeatBatcher {
 public:
  // How long the first message waits for others.
  static constexpr Duration kDelay = std::chrono::milliseconds(2);

  HeartbeatBatcher(Transport& transport, Executor& executor, const Clock& clock);
  ~HeartbeatBatcher();

  void Add(GroupId group, const Message& message) SESHAT_EXCLUDES(mutex_);

 private:
  using Batches = std::map<NodeId, std::unique_ptr<MessageBatchWriter>>;

  void Flush() SESHAT_EXCLUDES(mutex_);

  Transport& transport_;
  Executor& executor_;
  const Clock& clock_;

  Mutex mutex_;
  Batches batches_ SESHAT_GUARDED_BY(mutex_);  // not empty: a flush is posted
};

}  // namespace seshat
