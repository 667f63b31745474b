// Quiet groups: a leader with nothing to do sends one heartbeat for each election_timeout_max, and
// tells its followers to wait for it. No promise and no lease is prolonged, so only the time to
// notice a failure depends on this. Source: docs/design.md#quiet-shards.
#include <algorithm>
#include <utility>

#include "seshat/raft/core.h"

namespace seshat {

bool Core::MayGoQuiet() const {
  const auto is_level = [this](const Progress& follower) {
    return follower.match == log_.last_index() &&
           now_ < follower.last_contact + options_.election_timeout_min;
  };
  return allows_quiet_ && now_ >= active_at_ + 2 * options_.election_timeout_max &&
         log_.commit() == log_.last_index() && pending_reads_.empty() && transferee_ == kNoNode &&
         std::ranges::all_of(followers_, is_level);
}

MonotonicTime Core::HeartbeatAfter(Duration interval) const {
  return now_ + interval - (options_.aligns_heartbeats ? now_.since_boot % interval : Duration(0));
}

void Core::FollowQuietly(Duration quiet) {
  // A peer's bytes must not keep this node from ever campaigning.
  quiet = std::min(quiet, 2 * options_.election_timeout_max);
  quiet_until_ = now_ + quiet + options_.stickiness;
  election_deadline_ = election_deadline_ + quiet;
}

void Core::Wake(MonotonicTime now) {
  AdvanceTime(now);
  active_at_ = now_;
  if (now_ >= std::exchange(quiet_until_, {})) return;
  if (role_ != Role::kLeader) {
    const MonotonicTime deadline = election_deadline_;
    ResetElectionTimer();
    election_deadline_ = std::min(election_deadline_, deadline);
    return;
  }
  for (Progress& follower : followers_) {
    follower.last_contact = std::min(follower.last_contact, now_);
  }
  heartbeats_due_ = true;
}

}  // namespace seshat
