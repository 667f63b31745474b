// CreditQueue: bounds the work that is in flight, and lets further work in by order of arrival.
//
// Refusing work at a limit makes its senders repeat it, which takes the CPU time that would have
// made room. Here it waits instead. Senders bound the queue: a connection has one stage at a time.
#pragma once

#include <cstddef>
#include <deque>
#include <map>
#include <memory>
#include <utility>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"

namespace seshat {

class CreditQueue;

struct CreditAmount {
  std::size_t commands = 0;
  std::size_t bytes = 0;
};

// A part of a queue's bound, which it gives back when it is destroyed. That may start other work,
// so no lock may be held then. Threads: owned by its user.
class Credit {
 public:
  Credit() = default;
  Credit(Credit&& other) noexcept = default;
  Credit& operator=(Credit&& other) noexcept {
    std::swap(queue_, other.queue_);
    std::swap(amount_, other.amount_);
    return *this;
  }
  ~Credit();

  explicit operator bool() const { return queue_ != nullptr; }

 private:
  friend class CreditQueue;
  Credit(std::shared_ptr<CreditQueue> queue, CreditAmount amount)
      : queue_(std::move(queue)), amount_(amount) {}

  std::shared_ptr<CreditQueue> queue_;
  CreditAmount amount_;
};

// An amount over the bound is admitted when nothing else is in flight.
// Threads: thread-safe. Callbacks run inside any call, or where a Credit is destroyed.
class CreditQueue : public std::enable_shared_from_this<CreditQueue> {
 public:
  explicit CreditQueue(CreditAmount bound) : bound_(bound) {}

  // Empty if the amount does not fit, or others are waiting.
  Credit TryAcquire(CreditAmount amount) SESHAT_EXCLUDES(mutex_);
  // Calls `start` in its turn, or with an empty credit when it expires.
  void Acquire(CreditAmount amount, MonotonicTime until, UniqueFunction<void(Credit)> start)
      SESHAT_EXCLUDES(mutex_);
  // Ends the waits whose `until` is not after `now`.
  void Expire(MonotonicTime now) SESHAT_EXCLUDES(mutex_);
  // Drops all that wait, without calling them.
  void Clear() SESHAT_EXCLUDES(mutex_);

 private:
  friend class Credit;
  struct Waiter {
    CreditAmount amount = {};
    MonotonicTime until = {};
    UniqueFunction<void(Credit)> start = {};
  };

  bool Take(CreditAmount amount) SESHAT_REQUIRES(mutex_);
  void Release(CreditAmount amount) SESHAT_EXCLUDES(mutex_);
  void StartWaiters() SESHAT_EXCLUDES(mutex_);

  const CreditAmount bound_;

  Mutex mutex_;
  CreditAmount in_flight_ SESHAT_GUARDED_BY(mutex_);
  std::deque<Waiter> waiters_ SESHAT_GUARDED_BY(mutex_);
  // One thread at a time starts waiters. That keeps their order, and work that ends at once does
  // not recurse.
  bool is_starting_ SESHAT_GUARDED_BY(mutex_) = false;
};

// A queue for each peer, which bounds the bytes of the requests that this node forwards to it and
// of their replies. The peer thus never has more replies to send than this node has room for.
// Threads: thread-safe.
class PeerWindows {
 public:
  explicit PeerWindows(std::size_t bytes_max) : bytes_max_(bytes_max) {}

  // Lifetime: that of this object.
  CreditQueue& Of(NodeId peer) SESHAT_EXCLUDES(mutex_);
  // As CreditQueue::Clear.
  void Clear() SESHAT_EXCLUDES(mutex_);

 private:
  const std::size_t bytes_max_;

  Mutex mutex_;
  std::map<NodeId, std::shared_ptr<CreditQueue>> queues_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
