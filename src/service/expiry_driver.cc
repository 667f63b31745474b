#include "expiry_driver.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <limits>
#include <optional>
#include <utility>

#include "seshat/commands/data_command.h"

namespace seshat {
namespace {

// How soon a new leader notices that it has to expire keys.
constexpr Duration kFollowerInterval = std::chrono::milliseconds(100);
// A timer is never further away, so that a stamp that runs fast is noticed.
constexpr Duration kIntervalMax = std::chrono::seconds(1);
// After a refusal: not at once again.
constexpr Duration kRetryInterval = std::chrono::milliseconds(20);

// The timers of all groups then wake the thread once.
MonotonicTime NextMultiple(MonotonicTime now, Duration interval) {
  return now + (interval - now.since_boot % interval);
}

}  // namespace

ExpiryDriver::ExpiryDriver(GroupId id, std::shared_ptr<ShardGroup> group,
                           std::shared_ptr<DataGroupInfo> info, const ExpiryPorts& ports)
    : id_(id), group_(std::move(group)), info_(std::move(info)), ports_(ports) {}

void ExpiryDriver::Start() {
  ports_.background->Post([self = shared_from_this()] { self->Wake(); });
}

void ExpiryDriver::Stop() {
  stopped_.store(true, std::memory_order_release);
}

void ExpiryDriver::ExpireNow(DueKey key) {
  if (!group_->IsLeader() || stopped_.load(std::memory_order_acquire)) return;
  Propose({std::move(key)});
}

void ExpiryDriver::Wake() {
  if (stopped_.load(std::memory_order_acquire)) return;
  if (!info_->expiries.Earliest())
    return WakeWhenEarlier({std::numeric_limits<std::int64_t>::max()});
  if (!group_->IsLeader()) return ArmAt(NextMultiple(ports_.clock->Now(), kFollowerInterval));
  do {
    // A group that stops, or whose queue is full, refuses before Propose returns.
    const MonotonicTime retry_at{Duration(retry_at_ns_.load(std::memory_order_acquire))};
    if (ports_.clock->Now() < retry_at) return ArmAt(retry_at);
  } while (in_flight_.load(std::memory_order_acquire) < kBatchesInFlightMax && ProposeDue());
  Arm();
}

bool ExpiryDriver::ProposeDue() {
  const UnixMillis now = group_->CurrentStamp();
  const std::optional<UnixMillis> from = info_->expiries.TakeDue(now);
  if (!from) return false;
  // Taken after the instant was forgotten: what is added from here on lowers the schedule itself.
  Result<std::unique_ptr<StateView>> view = ports_.store->View(id_);
  Result<DueKeys> due = view ? CollectDueKeys(**view, *from, now, kExpiringKeysMax)
                             : Result<DueKeys>(std::unexpected(std::move(view).error()));
  if (!due) {
    if (stopped_.exchange(true)) return false;  // the replica may have been dropped
    ports_.fatal->StopNode(std::move(due).error().WithContext("expiry index"));
    return false;
  }
  info_->expiries.Lower(due->next);
  if (due->keys.empty()) return false;
  Propose(due->keys);
  return true;
}

void ExpiryDriver::Propose(const std::vector<DueKey>& keys) {
  std::vector<ExpiringKey> named;
  named.reserve(keys.size());
  for (const DueKey& key : keys) {
    named.push_back({key.place, key.key, key.expires_at, key.revision});
  }
  const UnixMillis earliest = std::ranges::min(keys, {}, &DueKey::expires_at).expires_at;
  in_flight_.fetch_add(1, std::memory_order_acq_rel);
  ports_.propose(EncodeExpireKeys(named),
                 [self = shared_from_this(), count = keys.size(), earliest](
                     const CommandOutcome& outcome) { self->OnOutcome(outcome, count, earliest); });
}

void ExpiryDriver::OnOutcome(const CommandOutcome& outcome, std::size_t key_count,
                             UnixMillis earliest) {
  const bool was_full = in_flight_.fetch_sub(1, std::memory_order_acq_rel) >= kBatchesInFlightMax;
  const bool all_removed = outcome.kind == CommandOutcome::Kind::kApplied &&
                           outcome.reply.integer == static_cast<std::int64_t>(key_count);
  if (!all_removed) {
    // Some keys may still be there and due: look again, a little later.
    const MonotonicTime retry_at = ports_.clock->Now() + kRetryInterval;
    retry_at_ns_.store(retry_at.since_boot.count(), std::memory_order_release);
    info_->expiries.Lower(earliest);
  }
  if (!was_full || stopped_.load(std::memory_order_acquire)) return;
  ports_.background->Post([self = shared_from_this()] { self->Wake(); });
}

void ExpiryDriver::Arm() {
  const MonotonicTime now = ports_.clock->Now();
  if (in_flight_.load(std::memory_order_acquire) >= kBatchesInFlightMax) {
    ArmAt(now + kIntervalMax);  // an outcome wakes it sooner
    return;
  }
  const UnixMillis stamp = group_->CurrentStamp();
  std::chrono::milliseconds wait =
      std::chrono::ceil<std::chrono::milliseconds>(NextMultiple(now, kIntervalMax) - now);
  if (const auto earliest = info_->expiries.Earliest(); earliest.has_value()) {
    wait = std::clamp(std::chrono::milliseconds(earliest->value - stamp.value),
                      std::chrono::milliseconds(0), wait);
  }
  ArmAt(now + wait);
  WakeWhenEarlier({stamp.value + wait.count()});
}

void ExpiryDriver::WakeWhenEarlier(UnixMillis than) {
  info_->expiries.WakeWhenEarlier(than, [weak = weak_from_this()] {
    const std::shared_ptr<ExpiryDriver> self = weak.lock();
    if (self != nullptr) self->ports_.background->Post([self] { self->Wake(); });
  });
}

void ExpiryDriver::ArmAt(MonotonicTime when) {
  ports_.background->PostAt(when, [weak = weak_from_this(), armed = ++armed_] {
    const std::shared_ptr<ExpiryDriver> self = weak.lock();
    if (self != nullptr && self->armed_ == armed) self->Wake();
  });
}

}  // namespace seshat
