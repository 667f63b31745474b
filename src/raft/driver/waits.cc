#include "driver/waits.h"

#include <algorithm>
#include <utility>

#include "seshat/base/random.h"

namespace seshat {
namespace {

using Reads = std::vector<PendingRead>;

MonotonicTime EarliestDeadline(const Reads& reads) {
  // Every read has the same timeout, so they expire in the order they came.
  return reads.empty() ? kNever : reads.front().deadline;
}

// Differs in every run of a node, because no two start at the same reading of both clocks. A late
// answer to an earlier run must not be taken for an answer to this one.
std::uint64_t FirstReadContext(const CoreOptions& core, const Clock& clock) {
  const auto now = static_cast<std::uint64_t>(clock.Now().since_boot.count());
  const auto wall = static_cast<std::uint64_t>(clock.WallNow().value);
  return Random(Random(core.seed ^ now).Next() ^ wall).Next();
}

}  // namespace

ReadQueue::ReadQueue(GroupContext& group)
    : group_(group), next_context_(FirstReadContext(group.options.core, *group.ports.clock)) {}

void ReadQueue::RequestRead(UniqueFunction<void(Result<ReadPermit>)> done) {
  const std::size_t waiting = count_.fetch_add(1, std::memory_order_relaxed);
  if (waiting >= group_.options.reads_max) {
    count_.fetch_sub(1, std::memory_order_relaxed);
    return done(MakeError(ErrorCode::kResourceExhausted, "too many reads wait (reads_max)"));
  }
  PendingRead read{std::move(done), group_.Now() + group_.options.read_timeout};
  if (group_.inbox.Push(&GroupEvents::reads, read)) return;
  count_.fetch_sub(1, std::memory_order_relaxed);
  read.done(MakeError(ErrorCode::kCancelled, "the node is stopping"));
}

bool ReadQueue::TryLeaseRead(ReadPermit& permit) const {
  // The read takes effect at the moment the lease is loaded. It holds then, because the clock is
  // read later and still finds it unexpired; a thread that was paused in between finds it expired.
  // The commit index is stored before the lease it belongs to, so loading in the opposite order
  // (acquire pairs with release) sees everything committed before that moment. Everything that was
  // acknowledged here was handed to the state machine after its commit index was published, so it
  // is below this commit index too, and below `applied` when `applied` has reached it. A node whose
  // lease holds is the only one that can have acknowledged anything since.
  const std::int64_t lease_ns = group_.view.lease_until_ns.load(std::memory_order_acquire);
  if (lease_ns == 0) return false;
  const UnixMillis lease_by_wall{group_.lease_until_wall_ms.load(std::memory_order_acquire)};
  const std::uint64_t commit = group_.view.commit.load(std::memory_order_acquire);
  const std::uint64_t applied = group_.view.applied.load(std::memory_order_acquire);
  if (applied < commit) return false;
  const MonotonicTime now = group_.Now();
  if (now >= MonotonicTime{Duration(lease_ns)}) return false;
  if (group_.ports.clock->WallNow() >= lease_by_wall) return false;  // see ClockLead
  permit = {group_.time.Current(now), LogIndex(applied)};
  return permit.leader_time.value > 0;
}

std::vector<ReadQueue::Round>::iterator ReadQueue::FindRound(std::uint64_t context) {
  return std::find_if(rounds_.begin(), rounds_.end(), [&](const Round& round) {
    return std::find(round.contexts.begin(), round.contexts.end(), context) != round.contexts.end();
  });
}

void ReadQueue::Ask(MonotonicTime now) {
  if (!waiting_.empty() && rounds_.size() < kRoundsMax) {
    rounds_.push_back({std::exchange(waiting_, {}), {}, now});
  }
  for (Round& round : rounds_) {
    if (round.ask_at > now) continue;
    round.ask_at = now + group_.options.read_retry;
    if (next_context_ == 0) ++next_context_;
    if (group_.core.RequestRead(next_context_, now)) round.contexts.push_back(next_context_++);
  }
}

void ReadQueue::OnLeaderKnown() {
  // What was sent to the leader before will hardly be answered.
  for (Round& round : rounds_) round.ask_at = MonotonicTime{};
}

void ReadQueue::OnReady(const Ready& ready, MonotonicTime now) {
  for (const ReadGrant& grant : ready.reads) {
    const UnixMillis leader_time = group_.time.OfGrant(grant.leader_time, now);
    // A leader that does not know the time is about to set it, so a follower's clock may be wrong.
    const bool leader_lacks_time = grant.leader_time.value <= 0 && !group_.IsLeader();
    if (leader_time.value == 0 || leader_lacks_time) {
      OnFailed(grant.context, now);
    } else if (const auto round = FindRound(grant.context); round != rounds_.end()) {
      granted_.push_back({std::move(round->reads), grant.index, leader_time});
      rounds_.erase(round);  // answers to its other contexts are ignored
    }
  }
  for (const std::uint64_t context : ready.failed_reads) OnFailed(context, now);
}

void ReadQueue::OnFailed(std::uint64_t context, MonotonicTime now) {
  const auto round = FindRound(context);
  if (round == rounds_.end()) return;
  std::erase(round->contexts, context);
  if (!round->contexts.empty()) return;
  round->ask_at = std::min(round->ask_at, now + group_.options.read_retry / 10);
}

void ReadQueue::Poll(MonotonicTime now) {
  const LogIndex applied(group_.view.applied.load(std::memory_order_acquire));
  for (Granted& granted : granted_) {
    if (granted.index > applied) continue;
    count_.fetch_sub(granted.reads.size(), std::memory_order_relaxed);
    for (PendingRead& read : granted.reads) read.done(ReadPermit{granted.leader_time, applied});
    granted.reads.clear();
  }
  const auto expire = [&](Reads& reads) {
    auto read = reads.begin();
    for (; read != reads.end() && read->deadline <= now; ++read) {
      count_.fetch_sub(1, std::memory_order_relaxed);
      read->done(MakeError(ErrorCode::kUnavailable, "no leader confirmed the read in time"));
    }
    reads.erase(reads.begin(), read);
  };
  expire(waiting_);
  for (Round& round : rounds_) expire(round.reads);
  for (Granted& granted : granted_) expire(granted.reads);
  std::erase_if(rounds_, [](const Round& round) { return round.reads.empty(); });
  std::erase_if(granted_, [](const Granted& granted) { return granted.reads.empty(); });
}

void ReadQueue::FailAll(const Error& why) {
  const auto fail = [&](Reads reads) {
    for (PendingRead& read : reads) read.done(std::unexpected(why));
  };
  for (Granted& granted : std::exchange(granted_, {})) fail(std::move(granted.reads));
  for (Round& round : std::exchange(rounds_, {})) fail(std::move(round.reads));
  fail(std::exchange(waiting_, {}));
}

MonotonicTime ReadQueue::NextDeadline() const {
  MonotonicTime next = EarliestDeadline(waiting_);
  for (const Round& round : rounds_) {
    next = std::min({next, round.ask_at, EarliestDeadline(round.reads)});
  }
  for (const Granted& granted : granted_) next = std::min(next, EarliestDeadline(granted.reads));
  return next;
}

void ReplicationWaits::Submit(GroupContext& group, ReplicationWait wait) {
  const bool is_full = count_.fetch_add(1, std::memory_order_relaxed) >= group.options.reads_max;
  if (!is_full && group.inbox.Push(&GroupEvents::replication_waits, wait)) return;
  count_.fetch_sub(1, std::memory_order_relaxed);
  wait.done(is_full ? MakeError(ErrorCode::kResourceExhausted, "too many wait (reads_max)")
                    : MakeError(ErrorCode::kCancelled, "the node is stopping"));
}

void ReplicationWaits::Add(ReplicationWait wait) {
  next_deadline_ = std::min(next_deadline_, wait.until);
  waits_.push_back(std::move(wait));
  has_new_ = true;
}

void ReplicationWaits::Poll(const Core& core, MonotonicTime now) {
  if (empty()) return;
  if (core.role() != Role::kLeader) {
    return FailAll(Error(ErrorCode::kUnavailable, "this node does not lead the group"));
  }
  std::vector<LogIndex> held;
  for (const FollowerStatus& follower : core.GetStatus().followers) {
    if (!follower.is_learner) held.push_back(follower.match);
  }
  OnProgress(held, now);
}

void ReplicationWaits::OnProgress(const std::vector<LogIndex>& held, MonotonicTime now) {
  if (!has_new_ && held == held_before_ && now < next_deadline_) return;
  held_before_ = held;
  next_deadline_ = kNever;
  for (ReplicationWait& wait : std::exchange(waits_, {})) {
    const auto holders = static_cast<std::size_t>(
        std::ranges::count_if(held, [&](LogIndex index) { return index >= wait.index; }));
    if (holders < wait.wanted && now < wait.until) {
      Add(std::move(wait));
      continue;
    }
    count_.fetch_sub(1, std::memory_order_relaxed);
    wait.done(holders);
  }
  has_new_ = false;
}

void ReplicationWaits::FailAll(const Error& why) {
  next_deadline_ = kNever;
  count_.fetch_sub(waits_.size(), std::memory_order_relaxed);
  for (ReplicationWait& wait : std::exchange(waits_, {})) wait.done(std::unexpected(why));
}

}  // namespace seshat
