// GroupTime: the clock of a group, as one of its nodes knows it. Lifetimes are counted by it.
//
// A lifetime is a length of time, so this clock runs with the leader's monotonic clock, whatever
// wall clocks do. It is steered towards the median of the voters' wall clocks, but hardly changes
// its pace for that. The other nodes reckon along with the leader, so that the next one goes on
// from there. Only where nobody is left who knows the time does a majority of wall clocks set it.
// After a clock correction, its stamps follow the wall clocks at a logged offset.
// It reads no clock: readings are passed in.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/raft/configuration.h"

namespace seshat {

// A `now` earlier than a previous one counts as that one.
// Threads: thread-safe. Source: docs/design.md#group-clock.
class GroupTime {
 public:
  // `last_stamp`: the highest that has been applied here; 0: none.
  GroupTime(UnixMillis last_stamp, MonotonicTime now, std::int64_t offset_ms = 0);

  // The group's time; 0 while this node does not know it: then nothing may be stamped.
  UnixMillis Current(MonotonicTime now);
  // The same, and while it is not known the least that it can be: for what may be stale.
  UnixMillis AtLeast(MonotonicTime now);
  // By which a read is judged that the leader granted at `leader_time`; 0: this node granted it.
  // 0 when that cannot be said yet.
  UnixMillis OfGrant(UnixMillis leader_time, MonotonicTime now);

  // An entry with this stamp is applied here.
  void OnApplied(UnixMillis stamp, MonotonicTime now);
  // The state machine has this clock and offset now.
  void OnState(UnixMillis clock, std::int64_t offset_ms, MonotonicTime now);
  // This node tells its time to the candidate that it votes for in `term`.
  void OnVote(Term term);
  // The leader of `term` says what time it is.
  void OnLeaderTime(UnixMillis time, Term term, MonotonicTime now);
  // A voter says so to a candidate. No leader before can have counted further than the voters that
  // elect the next one have by now: its lease was over before they voted.
  void OnVoterTime(UnixMillis time, MonotonicTime now);

  // What a voter's wall clock shows.
  void OnWallClock(NodeId voter, UnixMillis wall, MonotonicTime now);
  // For a leader: goes by the wall clocks it has heard of. Now and then; and whenever it has heard
  // of another while the time is not known. Returns the offset with which no steering would be
  // needed; nothing while the time or a majority's wall clocks are unknown. It prefers the wall
  // clock of `self` if that is close to the median.
  std::optional<std::int64_t> Steer(const Configuration& configuration, MonotonicTime now,
                                    NodeId self = kNoNode);
  // How far the time that clients see is ahead of `wall`; 0 while the time is not known.
  std::int64_t SkewMs(UnixMillis wall, MonotonicTime now);

 private:
  void Advance(MonotonicTime now) SESHAT_REQUIRES(mutex_);
  void RaiseTo(UnixMillis time, MonotonicTime now) SESHAT_REQUIRES(mutex_);

  Mutex mutex_;
  // Since 1970, at `at_`. Nanoseconds, not milliseconds: many short steps must add up.
  Duration time_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime at_ SESHAT_GUARDED_BY(mutex_);
  Duration correction_ SESHAT_GUARDED_BY(mutex_){0};  // still to be gained or lost by steering
  bool is_known_ SESHAT_GUARDED_BY(mutex_) = false;
  UnixMillis applied_ SESHAT_GUARDED_BY(mutex_);    // the highest stamp
  MonotonicTime led_at_ SESHAT_GUARDED_BY(mutex_);  // the leader's last word, or this node's own
  Term term_ SESHAT_GUARDED_BY(mutex_);             // whose leader counts on from `time_`
  Duration offset_ SESHAT_GUARDED_BY(mutex_);       // wall time minus stamp
  // Since when a majority's wall clocks are known.
  std::optional<MonotonicTime> answered_at_ SESHAT_GUARDED_BY(mutex_);
  std::map<NodeId, Duration> wall_offsets_ SESHAT_GUARDED_BY(mutex_);  // wall minus monotonic
};

}  // namespace seshat
