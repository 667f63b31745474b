#include "seshat/routing/credit_queue.h"

#include <cstdint>
#include <vector>

namespace seshat {

Credit::~Credit() {
  if (queue_ != nullptr) queue_->Release(amount_);
}

bool CreditQueue::Take(CreditAmount amount) {
  const CreditAmount total{in_flight_.commands + amount.commands, in_flight_.bytes + amount.bytes};
  const bool is_alone = in_flight_.commands == 0 && in_flight_.bytes == 0;
  if (!is_alone && (total.commands > bound_.commands || total.bytes > bound_.bytes)) return false;
  in_flight_ = total;
  return true;
}

Credit CreditQueue::TryAcquire(CreditAmount amount) {
  if (const MutexLock lock(mutex_); !waiters_.empty() || !Take(amount)) return {};
  return {shared_from_this(), amount};
}

void CreditQueue::Acquire(CreditAmount amount, MonotonicTime until,
                          UniqueFunction<void(Credit)> start) {
  {
    const MutexLock lock(mutex_);
    waiters_.push_back({amount, until, std::move(start)});
  }
  Release({});  // room may have come since TryAcquire
}

void CreditQueue::Release(CreditAmount amount) {
  {
    const MutexLock lock(mutex_);
    in_flight_.commands -= amount.commands;
    in_flight_.bytes -= amount.bytes;
    if (waiters_.empty() || std::exchange(is_starting_, true)) return;
  }
  StartWaiters();
}

void CreditQueue::StartWaiters() {
  for (;;) {
    Waiter next;
    {
      const MutexLock lock(mutex_);
      is_starting_ = !waiters_.empty() && Take(waiters_.front().amount);
      if (!is_starting_) return;
      next = std::move(waiters_.front());
      waiters_.pop_front();
    }
    next.start(Credit(shared_from_this(), next.amount));
  }
}

void CreditQueue::Expire(MonotonicTime now) {
  std::vector<Waiter> expired;
  {
    const MutexLock lock(mutex_);
    std::erase_if(waiters_, [&](Waiter& waiter) {
      if (now < waiter.until) return false;
      expired.push_back(std::move(waiter));
      return true;
    });
  }
  for (Waiter& waiter : expired) waiter.start({});
  Release({});  // a smaller amount may be first now
}

void CreditQueue::Clear() {
  std::deque<Waiter> dropped;  // destroyed outside of the lock
  const MutexLock lock(mutex_);
  dropped.swap(waiters_);
}

CreditQueue& PeerWindows::Of(NodeId peer) {
  const MutexLock lock(mutex_);
  std::shared_ptr<CreditQueue>& queue = queues_[peer];
  if (queue == nullptr) queue = std::make_shared<CreditQueue>(CreditAmount{SIZE_MAX, bytes_max_});
  return *queue;
}

void PeerWindows::Clear() {
  std::map<NodeId, std::shared_ptr<CreditQueue>> queues;
  if (const MutexLock lock(mutex_); !queues_.empty()) queues = queues_;
  for (const auto& [peer, queue] : queues) queue->Clear();
}

}  // namespace seshat
