#include "driver/snapshot_installer.h"

#include <utility>

#include "seshat/base/check.h"

namespace seshat {

void SnapshotInstaller::OnOffer(const SnapshotOffer& offer, MonotonicTime now) {
  // One at a time: finishing a fetch is quicker than starting again, unless its sender is gone.
  if (fetch_ && offer.from != fetch_->offer().from) fetch_->Supersede();
  const GroupPorts& ports = group_.ports;
  if (ports.snapshots == nullptr || fetch_ || staged_ || now < fetch_not_before_) return;
  Report(SnapshotEvent::Kind::kFetching, offer);
  fetch_ = std::make_shared<SnapshotFetch>(group_.id, offer, applier_.state_machine().NewAudit(),
                                           group_.options.snapshot_fetch,
                                           SnapshotFetchPorts{.worker = ports.snapshot_worker,
                                                              .clock = ports.clock,
                                                              .transport = ports.transport,
                                                              .store = ports.snapshots});
  const std::weak_ptr<GroupInbox> weak = group_.Share(&group_.inbox);
  fetch_->Begin([weak](Result<std::shared_ptr<IncomingState>> state) {
    const auto inbox = weak.lock();
    if (!inbox) return;
    inbox->Enqueue(GroupInbox::Urgency::kBatched,
                   [&](GroupEvents& events) { events.fetched_state = std::move(state); });
  });
}

void SnapshotInstaller::OnFetched(Result<std::shared_ptr<IncomingState>> state, MonotonicTime now) {
  const SnapshotOffer offer = std::exchange(fetch_, nullptr)->offer();
  if (!state) {
    // If the snapshot is gone, the leader offers another at once.
    if (state.error().code() != ErrorCode::kNotFound) {
      fetch_not_before_ = now + group_.options.snapshot_fetch.pause_after_failure;
    }
    Report(SnapshotEvent::Kind::kFailed, offer, state.error().message());
    return group_.core.RefuseSnapshot(offer);
  }
  staged_ = offer;
  state_ = *std::move(state);
}

void SnapshotInstaller::Advance(GroupEvents& events, MonotonicTime now) {
  if (events.fetched_state) OnFetched(*std::move(events.fetched_state), now);
  if (events.is_reopened) {
    applier_.OnReopened(staged_->snapshot.index);
    Report(SnapshotEvent::Kind::kInstalled, *staged_);
    staged_.reset();
    ++installed_;
  }
  if (state_ == nullptr || !applier_.IsIdle()) return;
  if (group_.core.InstallSnapshot(staged_->snapshot, now)) return;  // the next Ready installs it
  staged_.reset();
  // Removing its files blocks.
  group_.ports.snapshot_worker->Post([state = std::move(state_)]() mutable { state.reset(); });
}

std::shared_ptr<IncomingState> SnapshotInstaller::TakeState(const SnapshotDescriptor& snapshot) {
  SESHAT_CHECK(staged_ && snapshot == staged_->snapshot);
  return std::exchange(state_, nullptr);
}

void SnapshotInstaller::Cancel() {
  if (fetch_) fetch_->Cancel();
}

void SnapshotInstaller::AddTo(GroupStatus& status) const {
  status.snapshots_installed = installed_;
  if (!fetch_) return;
  status.fetching = FetchStatus{.index = fetch_->offer().snapshot.index,
                                .keys = fetch_->offer().snapshot.key_count,
                                .rows_received = fetch_->rows_received(),
                                .bytes_received = fetch_->bytes_received()};
}

void SnapshotInstaller::Report(SnapshotEvent::Kind kind, const SnapshotOffer& offer,
                               std::string why) const {
  if (!group_.ports.on_snapshot) return;
  group_.ports.on_snapshot({kind, group_.id, offer.from, offer.snapshot.index, std::move(why)});
}

}  // namespace seshat
