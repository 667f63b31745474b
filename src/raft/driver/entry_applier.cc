#include "driver/entry_applier.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "driver/stored_log.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/ports/completion_batch.h"

namespace seshat {
namespace {

// A batch costs a wake-up and a write to the store, which is more than a few commands cost. So a
// follower applies once in each interval. The intervals of all groups end together.
constexpr Duration kFollowerApplyInterval = std::chrono::milliseconds(100);
// These bound the work that an arriving read has to wait for.
constexpr std::uint64_t kDelayedEntriesMax = 64;
constexpr std::size_t kDelayedBytesMax = 32 << 10;
// One batch in flight and one prepared: the state machine never waits for the raft executor.
constexpr std::size_t kBatchesMax = 2;

}  // namespace

EntryApplier::EntryApplier(GroupContext& group, ProposalsInFlight& in_flight,
                           std::unique_ptr<StateMachine> state_machine, LogIndex applied)
    : group_(group),
      in_flight_(in_flight),
      next_(applied.Next()),
      state_machine_(std::move(state_machine)) {}

template <typename Step>
void EntryApplier::PostStep(Step step) {
  group_.ports.apply->Post([self = group_.Share(this), step = std::move(step)]() mutable {
    if (self->has_failed_) return;
    const Status status = step();
    if (status) return;
    self->has_failed_ = true;
    self->group_.ports.fatal->StopNode(status.error());
  });
}

bool EntryApplier::MayDelay(MonotonicTime now) {
  if (now >= delay_until_ || group_.IsLeader() || !in_flight_.empty()) return false;
  if (!group_.ports.may_delay_apply || !group_.ports.may_delay_apply()) return false;
  const LogIndex last = group_.core.ApplicableIndex();
  if (last >= next_ + kDelayedEntriesMax) return false;
  if (counted_to_ < next_) delayed_bytes_ = 0;
  delayed_bytes_ += group_.core.CachedBytes(std::max(next_, counted_to_.Next()), last);
  counted_to_ = last;
  if (delayed_bytes_ > kDelayedBytesMax) return false;
  const MutexLock lock(mutex_);
  return waiters_.empty();
}

void EntryApplier::DispatchCommitted(bool has_readers, MonotonicTime now) {
  const bool has_entries = next_ <= group_.core.ApplicableIndex();
  is_delaying_ = has_entries && !has_readers && MayDelay(now);
  if (!has_entries || is_delaying_) return;
  delay_until_ = now - now.since_boot % kFollowerApplyInterval + kFollowerApplyInterval;

  while (!is_loading_ && batches_out_ < kBatchesMax) {
    const LogIndex end = group_.core.ApplicableIndex().Next();
    if (next_ >= end) return;
    auto entries = group_.core.CachedEntries(next_, end, group_.options.apply_bytes_max);
    if (entries.empty()) {
      is_loading_ = true;
      return PostStep([this, first = next_, end] { return RunLoad(first, end); });
    }
    Dispatch(std::move(entries));
  }
}

void EntryApplier::OnAppended(const std::vector<Entry>& entries) {
  if (!state_machine_->WantsReadAhead()) return;
  // A leader's proposals are bounded, but a follower appends however far its state lags. These
  // steps would pile up there, and their rows would be evicted before they are used.
  const bool lags = is_loading_ || batches_out_ == kBatchesMax ||
                    entries.front().index > next_ + kDelayedEntriesMax;
  if (lags && !group_.IsLeader()) return;
  PostStep([this, entries]() -> Status {
    CompletionBatch::Flush();
    for (const Entry& entry : entries) {
      CommittedEntry decoded = AsCommitted(entry);
      if (DecodeCommands(group_.id, decoded)) state_machine_->ReadAhead(decoded);
    }
    return {};
  });
}

Status EntryApplier::RunLoad(LogIndex first, LogIndex end) {
  SESHAT_TRY_ASSIGN(std::vector<Entry> entries, ReadEntries(group_.id, *group_.ports.log, first,
                                                            end, group_.options.apply_bytes_max));
  group_.inbox.Enqueue(GroupInbox::Urgency::kNow,
                       [&](GroupEvents& events) { events.loaded = std::move(entries); });
  return {};
}

void EntryApplier::OnLoaded(std::vector<Entry> entries) {
  is_loading_ = false;
  if (!entries.empty()) Dispatch(std::move(entries));
}

void EntryApplier::Dispatch(std::vector<Entry> entries) {
  Batch batch;
  batch.applied.index = entries.back().index;
  batch.entries.reserve(entries.size());
  for (Entry& entry : entries) {
    SESHAT_CHECK(entry.index == next_);
    next_ = next_.Next();
    batch.bytes += entry.SizeBytes();
    auto taken = in_flight_.OnCommitted(entry.term, entry.index, group_.core.leader());
    batch.applied.proposals += taken.waiters.size();
    batch.applied.proposal_bytes += taken.bytes;
    if (!taken.waiters.empty()) batch.timings.push_back(std::move(taken.timing));
    batch.entries.push_back(AsCommitted(std::move(entry)));
    batch.entries.back().waiters = std::move(taken.waiters);
  }
  if (batch.applied.proposals > 0) batch.applied.dispatched_at = group_.Now();
  ++batches_out_;
  PostStep([this, batch = std::move(batch)]() mutable { return RunApply(std::move(batch)); });
}

Status EntryApplier::RunApply(Batch batch) {
  // The results of earlier batches do not wait for a long one.
  constexpr std::size_t kLongBatchBytes = 8 << 10;
  if (batch.bytes >= kLongBatchBytes) CompletionBatch::Flush();
  for (CommittedEntry& entry : batch.entries) {
    SESHAT_TRY(DecodeCommands(group_.id, entry));
    // Before any result is out: time must not seem to go back.
    if (entry.type == EntryType::kNormal) group_.time.OnApplied(entry.stamp, group_.Now());
  }
  SESHAT_TRY(state_machine_->Apply(std::move(batch.entries)));
  group_.time.OnState(state_machine_->GroupClock(), state_machine_->ClockOffsetMs(), group_.Now());
  group_.view.applied.store(batch.applied.index.value(), std::memory_order_release);
  RecordTimings(batch.timings);
  RunWaiters(false);
  CompletionBatch::Add([group = group_.Share(&group_), applied = batch.applied]() mutable {
    group->inbox.Push(&GroupEvents::applied, applied);
  });
  return {};
}

void EntryApplier::RecordTimings(const std::vector<EntryTiming>& timings) const {
  Tracer* const tracer = group_.ports.tracer;
  if (timings.empty() || (group_.gauges == nullptr && tracer == nullptr)) return;
  const MonotonicTime now = group_.Now();
  for (const EntryTiming& timing : timings) {
    if (group_.gauges != nullptr) group_.gauges->Observe(timing, now);
    if (tracer != nullptr) RecordEntry(*tracer, group_.options.core.id, timing, now);
  }
}

void EntryApplier::OnApplied(LogIndex index) {
  --batches_out_;
  group_.core.OnApplied(index);
}

void EntryApplier::Reopen(LogIndex index) {
  PostStep([this, index] { return RunReopen(index); });
}

Status EntryApplier::RunReopen(LogIndex index) {
  SESHAT_TRY(state_machine_->Reopen());
  if (state_machine_->AppliedIndex() != index) {
    return MakeError(
        ErrorCode::kCorruption,
        fmt::format("group {}: the installed state stands at entry {}, not at {}",
                    group_.id.value(), state_machine_->AppliedIndex().value(), index.value()));
  }
  group_.time.OnState(state_machine_->GroupClock(), state_machine_->ClockOffsetMs(), group_.Now());
  group_.view.applied.store(index.value(), std::memory_order_release);
  RunWaiters(false);
  group_.inbox.Enqueue(GroupInbox::Urgency::kNow,
                       [](GroupEvents& events) { events.is_reopened = true; });
  return {};
}

void EntryApplier::OnReopened(LogIndex index) {
  next_ = index.Next();
  group_.core.OnApplied(index);
}

void EntryApplier::AcceptWaiters(bool accepts) {
  const MutexLock lock(mutex_);
  accepts_waiters_ = accepts;
}

void EntryApplier::WhenAppliedPast(LogIndex index, UniqueFunction<void()> done) {
  {
    // The apply executor publishes `applied` before it takes this lock to look for waiters, so
    // either it finds this waiter, or the load below sees the new value.
    const MutexLock lock(mutex_);
    const bool is_past = LogIndex(group_.view.applied.load(std::memory_order_acquire)) > index;
    if (accepts_waiters_) {
      if (is_past || waiters_.size() >= group_.options.reads_max) {
        return group_.ports.apply->Post(std::move(done));
      }
      waiters_.push_back({index, std::exchange(done, {})});
    }
  }
  if (done) return done();  // the group is stopping
  // The entry may be one that is being delayed.
  if (group_.view.commit.load(std::memory_order_acquire) > index.value()) {
    group_.inbox.Enqueue(GroupInbox::Urgency::kBatched, [](GroupEvents&) {});
  }
}

void EntryApplier::RunWaiters(bool all) {
  const LogIndex applied(group_.view.applied.load(std::memory_order_acquire));
  std::vector<Waiter> ready;
  {
    const MutexLock lock(mutex_);
    for (Waiter& waiter : std::exchange(waiters_, {})) {
      (all || applied > waiter.index ? ready : waiters_).push_back(std::move(waiter));
    }
  }
  for (Waiter& waiter : ready) waiter.done();
}

}  // namespace seshat
