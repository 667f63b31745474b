// SnapshotInstaller: fetches the snapshot that a leader offers, and replaces log and state with it.
//
// The snapshot is fetched and verified on the worker. Applying then pauses, and once the state
// machine is idle the core drops its log. One write of the log store swaps state and log, in order
// with all other log writes. The state machine is reopened, and applying resumes. A crash at any
// point leaves the old state or the new.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "driver/entry_applier.h"
#include "driver/snapshot_fetch.h"

namespace seshat {

// Threads: owned by the group's raft executor.
class SnapshotInstaller {
 public:
  SnapshotInstaller(GroupContext& group, EntryApplier& applier)
      : group_(group), applier_(applier) {}

  void OnOffer(const SnapshotOffer& offer, MonotonicTime now);
  // Takes the next step, if `events` or an idle state machine allow one.
  void Advance(GroupEvents& events, MonotonicTime now);
  // The fetched state, for the Ready that installs `snapshot`.
  std::shared_ptr<IncomingState> TakeState(const SnapshotDescriptor& snapshot);
  void Cancel();

  // While this is true, no entry may be dispatched to the state machine.
  bool is_installing() const { return staged_.has_value(); }
  void AddTo(GroupStatus& status) const;

 private:
  void OnFetched(Result<std::shared_ptr<IncomingState>> state, MonotonicTime now);
  void Report(SnapshotEvent::Kind kind, const SnapshotOffer& offer, std::string why = "") const;

  GroupContext& group_;
  EntryApplier& applier_;
  std::shared_ptr<SnapshotFetch> fetch_;  // in progress
  MonotonicTime fetch_not_before_;        // after a failure
  std::optional<SnapshotOffer> staged_;   // fetched, until the state machine is reopened
  std::shared_ptr<IncomingState> state_;  // of `staged_`, until it is written
  std::uint64_t installed_ = 0;
};

}  // namespace seshat
