// The log's beginning: what is cut off, and what a follower gets that needs what was.
#include <algorithm>
#include <chrono>
#include <utility>

#include "seshat/base/check.h"
#include "seshat/raft/core.h"

namespace seshat {
namespace {

// A replica applies entries little faster than a saturated leader appends them. So it needs longer
// to replay a log than the log took to write, and copying the state is much quicker.
constexpr std::uint64_t kReplayBytesMax = 4 << 20;
// A node whose disk is nearly full takes no snapshot. The follower then gets what there is.
constexpr Duration kSnapshotWaitMax = std::chrono::seconds(10);

}  // namespace

std::optional<SnapshotDescriptor> Core::DescribeAt(LogIndex index) const {
  if (index < log_.snapshot_index() || index > log_.last_index()) return std::nullopt;
  const auto after = std::ranges::upper_bound(configurations_, index, {},
                                              &std::pair<LogIndex, Configuration>::first);
  SESHAT_CHECK(after != configurations_.begin());
  const auto in_force = std::prev(after);
  return SnapshotDescriptor{
      .index = index, .term = log_.TermAt(index), .configuration = in_force->second};
}

void Core::OnSnapshotKept(SnapshotDescriptor snapshot) {
  kept_snapshot_ = std::move(snapshot);
}

void Core::SetLogSize(std::uint64_t bytes, std::uint64_t bytes_since_snapshot) {
  is_log_long_ = bytes > kReplayBytesMax;
  is_kept_snapshot_old_ = bytes_since_snapshot > kReplayBytesMax;
}

void Core::Compact(LogIndex to, bool is_forced) {
  // The picture may show what this core has not been told of yet.
  to = std::min({to, log_.applied(), log_.durable()});
  if (!is_forced) {
    for (const Progress& follower : followers_) {
      const bool answers = now_ < follower.last_contact + options_.election_timeout_max;
      // What comes after its snapshot: without that it would need the next one, and so on.
      if (answers && follower.offer) {
        to = std::min(to, std::max(follower.offer->index, follower.match));
      }
    }
  }
  if (to <= log_.snapshot_index()) return;
  compact_ = DescribeAt(to);
  SESHAT_CHECK(compact_.has_value());
  log_.CompactTo(to);
  // The last one at or before the log's new beginning is in force there.
  while (configurations_.size() > 1 && configurations_[1].first <= to) {
    configurations_.erase(configurations_.begin());
  }
}

bool Core::ReachesLog(const std::optional<SnapshotDescriptor>& snapshot) const {
  return snapshot && snapshot->index >= log_.snapshot_index();
}

bool Core::NeedsSnapshot(const Progress& follower) const {
  if (follower.next <= log_.snapshot_index()) return true;
  const bool is_empty = follower.next == LogIndex(1);
  return is_empty && is_log_long_ && (follower.offer || now_ < follower.waits_until);
}

bool Core::MayOfferKept(const Progress& follower) const {
  return ReachesLog(kept_snapshot_) &&
         (kept_snapshot_->index >= follower.offer_index_min || now_ >= follower.waits_until);
}

// The offer goes by reference: the follower comes for the state. Repeated with every heartbeat that
// it answers, as it may get lost; always the same one, as the follower may be half-way through it.
void Core::OfferSnapshot(Progress& follower) {
  if (follower.state != Progress::State::kSnapshot) {
    follower.BecomeSnapshot();
    follower.offer_index_min = is_kept_snapshot_old_ ? log_.applied() : LogIndex();
    follower.waits_until = now_ + kSnapshotWaitMax;
  }
  if (!ReachesLog(follower.offer) && MayOfferKept(follower)) follower.offer = kept_snapshot_;
  if (!ReachesLog(follower.offer)) return follower.offer.reset();  // until one is taken
  Message offer = NewMessage(MessageType::kSnapshotRequest, follower.id);
  offer.snapshot = follower.offer;
  SendNow(std::move(offer));
}

// The follower cannot take what it was offered: the next offer is of the newest.
void Core::OnSnapshotResponse(const Message& message) {
  Progress* follower = FindProgress(message.from);
  if (role_ != Role::kLeader || !follower || !follower->offer) return;
  if (message.log_index == follower->offer->index) follower->offer.reset();
}

void Core::RefuseSnapshot(const SnapshotOffer& offer) {
  Message answer = NewMessage(MessageType::kSnapshotResponse, offer.from);
  answer.reject = true;
  answer.log_index = offer.snapshot.index;
  SendNow(std::move(answer));
}

void Core::OnSnapshotRequest(Message& message) {
  if (!FollowLeader(message.from)) return;
  const SnapshotDescriptor& snapshot = *message.snapshot;
  const bool is_known = snapshot.index <= log_.commit();
  if (is_known || log_.Matches(snapshot.index, snapshot.term)) {
    // What is in a snapshot is committed, and what is committed every leader has.
    if (!is_known) CommitTo(snapshot.index);
    matched_ = std::max(matched_, log_.commit());
    ack_due_ = true;
    return Acknowledge();
  }
  offer_ = SnapshotOffer{.from = message.from, .snapshot = snapshot};
}

bool Core::InstallSnapshot(SnapshotDescriptor snapshot, MonotonicTime now) {
  AdvanceTime(now);
  // A leader holds whatever is committed; a candidate with less than that would lose.
  if (snapshot.index <= log_.commit() || role_ == Role::kLeader) return false;
  if (log_.Matches(snapshot.index, snapshot.term)) {
    CommitTo(snapshot.index);
    return false;
  }
  log_.RestartAfter(snapshot.index, snapshot.term);
  compact_.reset();
  configurations_.clear();
  configurations_.emplace_back(snapshot.index, snapshot.configuration);
  install_ = std::move(snapshot);
  if (role_ == Role::kPreCandidate || role_ == Role::kCandidate) {
    BecomeFollower(term_, kNoNode);
  } else {
    role_ = PassiveRole();
  }
  if (leader_ != kNoNode) {
    matched_ = std::max(matched_, install_->index);
    ack_due_ = true;
  }
  return true;
}

}  // namespace seshat
