#include "seshat/replica/expiry_driver.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <utility>

#include "seshat/apply/data_command.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

// How soon a new leader notices that it has to expire keys.
constexpr Duration kFollowerInterval = std::chrono::milliseconds(500);
// A timer is never further away, so that a stamp that runs fast is noticed.
constexpr Duration kIntervalMax = std::chrono::seconds(1);
// After a refusal: not at once again.
constexpr Duration kRetryInterval = std::chrono::milliseconds(20);
// Bounds of how far ahead a sweep looks for the next expiry.
constexpr std::int64_t kLookaheadMsMin = 16;
constexpr std::int64_t kLookaheadMsMax = 3'600'000;

std::string EncodeExpiry(std::span<const DueKey> keys) {
  std::vector<ExpiringKey> named;
  named.reserve(keys.size());
  for (const DueKey& key : keys) {
    named.push_back({key.place, key.key, key.expires_at, key.revision});
  }
  return EncodeExpireKeys(named);
}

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
  // If this fails, a sweep finds the key.
  ports_.propose(EncodeExpiry({&key, 1}), [](const CommandOutcome&) {});
}

void ExpiryDriver::Wake() {
  if (stopped_.load(std::memory_order_acquire)) return;
  if (ranges_.empty() && !info_->expiries.Earliest()) {
    return WakeWhenEarlier({std::numeric_limits<std::int64_t>::max()});
  }
  if (!group_->IsLeader()) return ArmAt(NextMultiple(ports_.clock->Now(), kFollowerInterval));
  if (ports_.clock->Now() < retry_at_) return ArmAt(retry_at_);
  if (Status swept = Sweep(); !swept) return Fail(std::move(swept).error());
  while (in_flight_ < kBatchesInFlightMax && !ranges_.empty()) {
    Result<bool> proposed = ProposeNext();
    if (!proposed) return Fail(std::move(proposed).error());
    if (!*proposed) break;  // other tasks get a turn between runs of foreign keys
  }
  Arm();
}

Status ExpiryDriver::Sweep() {
  if (ranges_.size() >= kRangesMax) return {};
  const UnixMillis now = group_->CurrentStamp();
  const std::optional<UnixMillis> from = info_->expiries.TakeDue(now);
  if (!from) return {};
  // Taken after the instant was forgotten: what is added from here on lowers the schedule itself.
  SESHAT_TRY_ASSIGN(const std::unique_ptr<StateView> view, ports_.store->View(id_));
  SESHAT_TRY_ASSIGN(const std::vector<RowRange> due, ExpiryRanges(*view, *from, now));
  ranges_.insert(ranges_.end(), due.begin(), due.end());

  // The index ahead may hold many deleted rows, of TTLs that were changed. Looking ahead in
  // proportion to the time between sweeps steps over each of them only a few times.
  const std::int64_t elapsed_ms = now.value - std::exchange(swept_at_, now).value_or(now).value;
  const UnixMillis horizon{now.value +
                           std::clamp(2 * elapsed_ms, kLookaheadMsMin, kLookaheadMsMax)};
  SESHAT_TRY_ASSIGN(const std::optional<UnixMillis> next,
                    NextExpiry(*view, UnixMillis{now.value + 1}, horizon));
  info_->expiries.Lower(next);
  return {};
}

Result<bool> ExpiryDriver::ProposeNext() {
  RowRange range = std::move(ranges_.front());
  ranges_.pop_front();
  SESHAT_TRY_ASSIGN(const std::unique_ptr<StateView> view, ports_.store->View(id_));
  SESHAT_TRY_ASSIGN(const DueKeys due, CollectDueKeys(*view, range, kExpiringKeysMax));
  if (due.end != range.end) ranges_.push_back({due.end, std::exchange(range.end, due.end)});
  if (due.keys.empty()) return false;
  ++in_flight_;
  const auto count = static_cast<std::int64_t>(due.keys.size());
  ports_.propose(EncodeExpiry(due.keys), [self = shared_from_this(), range = std::move(range),
                                          count](const CommandOutcome& outcome) {
    if (self->stopped_.load(std::memory_order_acquire)) return;
    const bool all_removed =
        outcome.kind == CommandOutcome::Kind::kApplied && outcome.reply.integer == count;
    self->ports_.background->Post(
        [self, range, all_removed] { self->OnOutcome(range, all_removed); });
  });
  return true;
}

void ExpiryDriver::OnOutcome(RowRange range, bool all_removed) {
  const bool was_full = in_flight_-- == kBatchesInFlightMax;
  if (!all_removed) {
    // Some keys may still be there and due: look again, a little later.
    retry_at_ = ports_.clock->Now() + kRetryInterval;
    ranges_.push_back(std::move(range));
  }
  if (was_full || !all_removed) Wake();
}

void ExpiryDriver::Fail(Error error) {
  if (stopped_.exchange(true)) return;  // the replica may have been dropped
  ports_.fatal->StopNode(std::move(error).WithContext("expiry index"));
}

void ExpiryDriver::Arm() {
  if (in_flight_ == kBatchesInFlightMax) return;  // an outcome wakes it
  const MonotonicTime now = ports_.clock->Now();
  if (!ranges_.empty()) return ArmAt(now);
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
