#include "routing/publish_leases.h"

#include <algorithm>
#include <variant>

namespace seshat {

Duration PublishLeases::Grant(MonotonicTime now) {
  const MutexLock lock(mutex_);
  if (!subscribers_.expired() || now < paused_until_) return Duration(0);
  granted_until_ = std::max(granted_until_, now + kLease);
  return kLease;
}

MonotonicTime PublishLeases::Register(Subscriber& subscriber, MonotonicTime now) {
  const MutexLock lock(mutex_);
  subscriber = subscribers_.lock();
  if (subscriber == nullptr) subscribers_ = subscriber = std::make_shared<std::monostate>();
  paused_until_ = now + kPauseAfterSubscription;
  return granted_until_;
}

void PublishLeases::OnGranted(NodeId node, MonotonicTime sent_at, Duration lease) {
  const MutexLock lock(mutex_);
  MonotonicTime& until = held_until_[node];
  // As for a leader's lease, the rates of two clocks may differ by a fifth.
  until = std::max(until, sent_at + (lease * 4 / 5));
}

bool PublishLeases::MaySkip(NodeId node, MonotonicTime now) const {
  const MutexLock lock(mutex_);
  const auto found = held_until_.find(node);
  return found != held_until_.end() && now < found->second;
}

}  // namespace seshat
