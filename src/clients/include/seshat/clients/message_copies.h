// MessageCopies: a message between the writes of a pipeline reaches a node twice, through the log
// and by broadcast. Subscribers get the copy that arrives first. Source: docs/design.md#pipelines.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "seshat/base/mutex.h"
#include "seshat/clients/subscriptions.h"
#include "seshat/keyspace/client_events.h"

namespace seshat {

// Threads: thread-safe. Lifetime: must not outlive `subscriptions`.
class MessageCopies {
 public:
  explicit MessageCopies(Subscriptions& subscriptions) : subscriptions_(subscriptions) {}

  // Returns the number of receivers of the first copy. A message without a number has only one.
  std::size_t Publish(const PublishedMessage& message);
  // The session will broadcast no lower number, so the log's copies of those are dropped.
  void ForgetBelow(std::uint64_t session, std::uint64_t number);

 private:
  struct Publisher {
    std::uint64_t done_below = 0;
    std::map<std::uint64_t, std::size_t> receivers = {};  // of the numbers that have arrived once
    std::uint64_t last_use = 0;
  };

  Publisher& PublisherOf(std::uint64_t session) SESHAT_REQUIRES(mutex_);

  Subscriptions& subscriptions_;

  Mutex mutex_;
  std::map<std::uint64_t, Publisher> publishers_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t uses_ SESHAT_GUARDED_BY(mutex_) = 0;
};

}  // namespace seshat
