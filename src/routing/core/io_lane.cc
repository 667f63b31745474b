#include "seshat/routing/io_lane.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "seshat/ports/turn.h"
#include "seshat/routing/leader_client.h"

namespace seshat {
namespace {

constexpr Duration kDeadlineInterval = std::chrono::milliseconds(50);
constexpr Duration kParkedInterval = std::chrono::milliseconds(10);

}  // namespace

void IoLane::Push(UniqueFunction<void()> task) {
  {
    MutexLock lock(mutex_);
    pushed_.push_back(std::move(task));
    if (posted_) return;
    posted_ = true;
  }
  executor_.Post([self = shared_from_this()] { self->Drain(); });
}

void IoLane::Drain() {
  {
    MutexLock lock(mutex_);
    draining_.swap(pushed_);
    posted_ = false;
  }
  for (UniqueFunction<void()>& task : draining_) task();
  draining_.clear();
}

void IoLane::Watch(std::shared_ptr<LeaderClient> request) {
  request->watch_index_ = watched_.size();
  watched_.push_back(std::move(request));
  ArmDeadlines();
}

void IoLane::Unwatch(LeaderClient& request) {
  const std::size_t index = request.watch_index_;
  std::swap(watched_[index], watched_.back());
  watched_[index]->watch_index_ = index;
  watched_.pop_back();
}

void IoLane::ArmDeadlines() {
  if (deadlines_armed_ || watched_.empty()) return;
  deadlines_armed_ = true;
  executor_.PostAt(clock_.Now() + kDeadlineInterval,
                   [self = shared_from_this()] { self->OnDeadlines(); });
}

void IoLane::OnDeadlines() {
  deadlines_armed_ = false;
  const MonotonicTime now = clock_.Now();
  std::vector<std::shared_ptr<LeaderClient>> late;
  for (const std::shared_ptr<LeaderClient>& request : watched_) {
    if (request->IsLate(now)) late.push_back(request);
  }
  for (const std::shared_ptr<LeaderClient>& request : late) request->OnLate(now);
  ArmDeadlines();
}

void IoLane::Park(std::shared_ptr<LeaderClient> request) {
  parked_.push_back(std::move(request));
  ArmRetries();
}

void IoLane::ArmRetries() {
  if (retries_armed_ || parked_.empty()) return;
  retries_armed_ = true;
  executor_.PostAt(clock_.Now() + kParkedInterval,
                   [self = shared_from_this()] { self->OnRetries(); });
}

void IoLane::OnRetries() {
  retries_armed_ = false;
  std::vector<std::shared_ptr<LeaderClient>> parked = std::move(parked_);
  parked_.clear();
  for (std::shared_ptr<LeaderClient>& request : parked) request->Retry();
  ArmRetries();
}

void IoLane::RequestRead(const std::shared_ptr<ShardGroup>& replica, OnPermit done) {
  const bool is_first = reads_.empty();
  auto reads = std::ranges::find(reads_, replica, &ReadsOfReplica::replica);
  if (reads == reads_.end()) reads = reads_.insert(reads, {.replica = replica, .waiting = {}});
  reads->waiting.push_back(std::move(done));
  if (!is_first) return;
  Turn::Defer(Turn::Step::kWork, this, [self = shared_from_this()] { self->SendReads(); });
}

void IoLane::SendReads() {
  for (ReadsOfReplica& reads : std::exchange(reads_, {})) {
    reads.replica->RequestRead(
        Bind([waiting = std::move(reads.waiting)](const Result<ReadPermit>& permit) mutable {
          for (OnPermit& done : waiting) done(permit);
        }));
  }
}

CommandOrigin IoLane::NextOrigin() {
  return {.session = session_,
          .number = command_numbers_.Next(),
          .answered_below = command_numbers_.released_below()};
}

void IoLane::Clear() {
  table_ = nullptr;  // it has what has this lane
  watched_.clear();
  parked_.clear();
  reads_.clear();
  MutexLock lock(mutex_);
  pushed_.clear();
}

const std::shared_ptr<const RoutingTable>& IoLane::Table(Router& router) {
  router.Refresh(table_, table_version_);
  return table_;
}

}  // namespace seshat
