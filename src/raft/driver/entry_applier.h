// EntryApplier: owns the state machine, and runs committed entries through it on the apply
// executor. That executor also reads the entries that the core no longer has in memory.
#pragma once

#include <cstddef>
#include <memory>
#include <vector>

#include "driver/group_context.h"
#include "driver/proposals.h"
#include "seshat/base/mutex.h"

namespace seshat {

// Threads: as marked.
class EntryApplier {
 public:
  EntryApplier(GroupContext& group, ProposalsInFlight& in_flight,
               std::unique_ptr<StateMachine> state_machine, LogIndex applied);

  // --- any thread ---
  // For its thread-safe methods only.
  const StateMachine& state_machine() const { return *state_machine_; }
  // See GroupDriver. Calls `done` at once unless waiters are accepted.
  void WhenAppliedPast(LogIndex index, UniqueFunction<void()> done);
  void AcceptWaiters(bool accepts);

  // --- raft executor ---
  // Posts the entries that can be applied to the apply executor. If nobody waits for them, a
  // follower may keep them until NextDeadline.
  void DispatchCommitted(bool has_readers, MonotonicTime now);
  MonotonicTime NextDeadline() const { return is_delaying_ ? delay_until_ : kNever; }
  // Lets the state machine read from the disk while these entries are being committed.
  void OnAppended(const std::vector<Entry>& entries);
  void OnLoaded(std::vector<Entry> entries);
  void OnApplied(LogIndex index);
  bool IsIdle() const { return batches_out_ == 0 && !is_loading_; }
  // Restarts the state machine on an installed snapshot, then sets GroupEvents::is_reopened.
  void Reopen(LogIndex index);
  void OnReopened(LogIndex index);

  // --- apply executor ---
  void RunWaiters(bool all);

 private:
  struct Batch {
    std::vector<CommittedEntry> entries;
    std::size_t bytes = 0;
    GroupEvents::Applied applied;
    std::vector<EntryTiming> timings;  // of this node's own entries
  };
  struct Waiter {
    LogIndex index;
    UniqueFunction<void()> done;
  };

  bool MayDelay(MonotonicTime now);
  void Dispatch(std::vector<Entry> entries);
  // Runs `step` on the apply executor. An error stops the node, and no later step runs.
  template <typename Step>
  void PostStep(Step step);
  Status RunApply(Batch batch);
  Status RunLoad(LogIndex first, LogIndex end);
  Status RunReopen(LogIndex index);
  void RecordTimings(const std::vector<EntryTiming>& timings) const;

  GroupContext& group_;

  // Owned by the raft executor.
  ProposalsInFlight& in_flight_;
  LogIndex next_;
  std::size_t batches_out_ = 0;
  bool is_loading_ = false;
  bool is_delaying_ = false;
  MonotonicTime delay_until_;
  std::size_t delayed_bytes_ = 0;  // of the committed entries up to `counted_to_`
  LogIndex counted_to_;

  // Owned by the apply executor.
  const std::unique_ptr<StateMachine> state_machine_;
  bool has_failed_ = false;

  Mutex mutex_;
  bool accepts_waiters_ SESHAT_GUARDED_BY(mutex_) = false;
  std::vector<Waiter> waiters_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
