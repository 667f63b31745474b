// ControlBatcher: sends the control messages of many groups, such as heartbeats and read index
// requests, as one payload for each peer when the Turn ends. Each is still its group's own message,
// so no rule of Raft or of leases changes. Source: docs/design.md#consensus-core.
#pragma once

#include <map>
#include <memory>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/ports/transport.h"
#include "seshat/raft/message.h"

namespace seshat {

class MessageBatchWriter;

// Payloads that two threads send may overtake each other, which control messages tolerate.
// Threads: thread-safe. Lifetime: outlives the turns that add to it.
class ControlBatcher {
 public:
  explicit ControlBatcher(Transport& transport);
  ~ControlBatcher();

  void Add(GroupId group, const Message& message) SESHAT_EXCLUDES(mutex_);
  // Sends at once what all threads have added.
  void FlushAll() SESHAT_EXCLUDES(mutex_);

 private:
  void Flush(NodeId peer) SESHAT_EXCLUDES(mutex_);

  Transport& transport_;

  Mutex mutex_;
  std::map<NodeId, std::unique_ptr<MessageBatchWriter>> batches_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
