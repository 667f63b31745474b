#include "driver/group_time.h"

#include <algorithm>
#include <chrono>

namespace seshat {
namespace {

// Steering makes the clock faster or slower by one part in so many.
constexpr int kSteeringShare = 100;
// By how many percent reckoning may run ahead of the leader's time: two monotonic clocks differ a
// little, and the leader steers.
constexpr int kReckoningPercent = 3;
// No word of a leader takes longer on its way.
constexpr Duration kLateMax = std::chrono::seconds(5);
// Wall clocks this close agree. Where the first ones to answer do not, the others have some time to
// decide between them.
constexpr Duration kAgreement = std::chrono::seconds(1);
constexpr Duration kPatience = std::chrono::seconds(1);
// The leader follows its own wall clock while that is this close to the median.
constexpr Duration kReadingErrorMax = std::chrono::milliseconds(20);

constexpr std::int64_t kMillisMax = INT64_MAX / 4 / 1'000'000 * 3;

// A broken wall clock counts as 1970, or as the year 2189: nanoseconds fit into 64 bits up to then.
// Never 0, which stands for "not known".
Duration SinceEpoch(UnixMillis time) {
  return std::chrono::milliseconds(std::clamp<std::int64_t>(time.value, 1, kMillisMax));
}

UnixMillis ToMillis(Duration since_epoch) {
  return {std::chrono::floor<std::chrono::milliseconds>(since_epoch).count()};
}

Duration ToOffset(std::int64_t ms) {
  return std::chrono::milliseconds(std::clamp(ms, -kMillisMax, kMillisMax));
}

Duration StampAt(Duration wall, Duration offset) {
  const Duration highest = ToOffset(kMillisMax) + std::min(offset, Duration(0));
  return std::max(std::min(wall, highest) - offset, Duration(0));
}

}  // namespace

GroupTime::GroupTime(UnixMillis last_stamp, MonotonicTime now, std::int64_t offset_ms)
    : time_(SinceEpoch(last_stamp)),
      at_(now),
      applied_(last_stamp),
      led_at_(now),
      offset_(ToOffset(offset_ms)) {}

void GroupTime::Advance(MonotonicTime now) {
  if (now <= at_) return;
  const Duration elapsed = now - at_;
  const Duration share = elapsed / kSteeringShare;
  const Duration steered = std::clamp(correction_, -share, share);
  time_ += elapsed + steered;
  correction_ -= steered;
  at_ = now;
}

void GroupTime::RaiseTo(UnixMillis time, MonotonicTime now) {
  Advance(now);
  time_ = std::max(time_, SinceEpoch(time));
}

UnixMillis GroupTime::Current(MonotonicTime now) {
  MutexLock lock(mutex_);
  Advance(now);
  return is_known_ ? ToMillis(time_) : UnixMillis{};
}

UnixMillis GroupTime::AtLeast(MonotonicTime now) {
  MutexLock lock(mutex_);
  Advance(now);
  return ToMillis(time_);
}

UnixMillis GroupTime::OfGrant(UnixMillis leader_time, MonotonicTime now) {
  if (leader_time.value <= 0) return Current(now);
  MutexLock lock(mutex_);
  return std::max(leader_time, applied_);
}

void GroupTime::OnApplied(UnixMillis stamp, MonotonicTime now) {
  MutexLock lock(mutex_);
  applied_ = std::max(applied_, stamp);
  RaiseTo(stamp, now);
}

void GroupTime::OnState(UnixMillis clock, std::int64_t offset_ms, MonotonicTime now) {
  MutexLock lock(mutex_);
  applied_ = std::max(applied_, clock);
  RaiseTo(clock, now);
  offset_ = ToOffset(offset_ms);
}

std::int64_t GroupTime::SkewMs(UnixMillis wall, MonotonicTime now) {
  MutexLock lock(mutex_);
  Advance(now);
  if (!is_known_) return 0;
  return ToMillis(time_).value + ToMillis(offset_).value - ToMillis(SinceEpoch(wall)).value;
}

void GroupTime::OnVote(Term term) {
  MutexLock lock(mutex_);
  term_ = term;
}

void GroupTime::OnLeaderTime(UnixMillis time, Term term, MonotonicTime now) {
  MutexLock lock(mutex_);
  Advance(now);
  const Duration told = std::max(SinceEpoch(time), SinceEpoch(applied_));
  // A word that was long on its way says less than what was reckoned since the one before. That is
  // given up only as far as reckoning can be wrong. However, a leader that was elected without this
  // node may have set the time anew. Its own voters keep the time from going back.
  const Duration reckoned = time_ - (at_ - led_at_) / 100 * kReckoningPercent;
  const bool is_late = is_known_ && term == term_ && reckoned > told && reckoned < told + kLateMax;
  time_ = is_late ? reckoned : told;
  term_ = term;
  led_at_ = at_;
  correction_ = Duration(0);
  is_known_ = true;
}

void GroupTime::OnVoterTime(UnixMillis time, MonotonicTime now) {
  MutexLock lock(mutex_);
  RaiseTo(time, now);
  is_known_ = true;
}

void GroupTime::OnWallClock(NodeId voter, UnixMillis wall, MonotonicTime now) {
  MutexLock lock(mutex_);
  wall_offsets_[voter] = SinceEpoch(wall) - now.since_boot;
}

std::optional<std::int64_t> GroupTime::Steer(const Configuration& configuration, MonotonicTime now,
                                             NodeId self) {
  MutexLock lock(mutex_);
  Advance(now);
  // What is not known may be anything. So a majority's clocks show `low` or more, and a majority's
  // `high` or less: the median of all is in between, whoever is away and whatever a few show.
  const auto reading = [&](NodeId voter, int sign) SESHAT_REQUIRES(mutex_) {
    const auto it = wall_offsets_.find(voter);
    if (it == wall_offsets_.end()) return MonotonicTime{Duration::min()};
    return MonotonicTime{sign * (it->second + now.since_boot)};
  };
  const auto quorum_reading = [&](int sign) SESHAT_REQUIRES(mutex_) {
    return configuration
        .QuorumTime([&](NodeId voter) SESHAT_REQUIRES(mutex_) { return reading(voter, sign); })
        .since_boot;
  };
  Duration low = quorum_reading(1);
  if (low == Duration::min()) return std::nullopt;  // no majority has answered
  Duration high = -quorum_reading(-1);
  // The others' readings are late by their time in transit, and all are rounded down to a
  // millisecond. Steering to the median would keep the clock that far behind.
  if (const Duration own = reading(self, 1).since_boot;
      own >= high - kReadingErrorMax && own <= low + kReadingErrorMax) {
    low = own;
    high = own + std::chrono::milliseconds(1) - Duration(1);
  }

  if (!is_known_) {
    if (!answered_at_) answered_at_ = now;
    if (high - low > kAgreement && now < *answered_at_ + kPatience) return std::nullopt;
    time_ = std::max(time_, StampAt(low, offset_));
    is_known_ = true;
  }
  correction_ =
      std::clamp(Duration(0), StampAt(low, offset_) - time_, StampAt(high, offset_) - time_);
  led_at_ = at_;
  return ToMillis(std::clamp(offset_, low - time_, high - time_)).value;
}

}  // namespace seshat
