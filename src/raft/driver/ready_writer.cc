#include "driver/ready_writer.h"

#include <algorithm>
#include <chrono>

#include "codec/entry_codec.h"
#include "codec/state_codec.h"
#include "seshat/base/check.h"
#include "seshat/raft/log_retention.h"

namespace seshat {
namespace {

// On a nearly full disk. It covers followers that keep up; the others get a snapshot.
constexpr std::uint64_t kShortLogTailBytes = 4 << 20;
// The row costs as much as a small entry. A restart learns the rest from the leader.
constexpr Duration kCommitHintInterval = std::chrono::milliseconds(20);

}  // namespace

ReadyWriter::ReadyWriter(GroupContext& group, LoadedGroup& loaded, PeerOutbox& outbox,
                         ProposalsInFlight& in_flight, EntryApplier& applier)
    : group_(group),
      outbox_(outbox),
      in_flight_(in_flight),
      applier_(applier),
      log_sizes_(std::move(loaded.log_sizes)),
      snapshot_index_(loaded.restored.snapshot.index),
      bytes_since_snapshot_(log_sizes_.total()) {}

void ReadyWriter::Write(Ready& ready, std::shared_ptr<IncomingState> state) {
  PendingReady pending{.number = ready.number,
                       .is_durable = !ready.NeedsWrite(),
                       .messages = std::move(ready.messages_after_persist)};
  if (!ready.entries.empty()) {
    applier_.OnAppended(ready.entries);
    pending.last_index = ready.entries.back().index;
    pending.traced = std::exchange(traced_append_, std::nullopt);
    if (group_.ports.tracer != nullptr) pending.sync_took = std::make_shared<Duration>();
  }
  if (ready.install) {
    pending.installed = snapshot_index_ = ready.install->index;
    bytes_since_snapshot_ = 0;
  }
  if (ready.NeedsWrite()) {
    LogWrite write = Encode(ready);
    write.install = std::move(state);
    write.sync_took = pending.sync_took;
    TrackLogSize(write);
    Submit(std::move(write), ready.number, ready.compact.has_value());
  }
  pending_.push_back(std::move(pending));
}

LogWrite ReadyWriter::Encode(const Ready& ready) {
  LogWrite write;
  write.group = group_.id;
  if (const auto& start = ready.compact ? ready.compact : ready.install) {
    write.start =
        LogStart{.first_index = start->index.Next(),
                 .snapshot_row = EncodeSnapshotMetadata(*start, group_.ports.clock->WallNow())};
  }
  write.truncate_from = ready.truncate_from;
  PeerOutbox::FlushTurnBeforeCopying(SizeOfEntries(ready.entries));
  write.records.reserve(ready.entries.size());
  for (const Entry& entry : ready.entries) {
    write.records.push_back({entry.index, EncodeEntry(entry)});
  }
  if (ready.hard_state && (ready.install || !MaySkip(*ready.hard_state))) {
    write.state_row = EncodeHardState(*ready.hard_state);
    stored_state_ = *ready.hard_state;
    state_stored_at_ = group_.Now();
  }
  return write;
}

bool ReadyWriter::MaySkip(HardState state) const {
  if (!stored_state_ || group_.Now() >= state_stored_at_ + kCommitHintInterval) return false;
  state.commit = stored_state_->commit;
  return state == *stored_state_;
}

void ReadyWriter::TrackLogSize(const LogWrite& write) {
  if (write.install) log_sizes_ = LogSizes(write.start->first_index);
  if (write.start) log_sizes_.CutBefore(write.start->first_index);
  if (write.truncate_from) log_sizes_.TruncateFrom(*write.truncate_from);
  for (const LogRecord& record : write.records) {
    log_sizes_.Append(record.value.size());
    bytes_since_snapshot_ += record.value.size();
  }
}

void ReadyWriter::Submit(LogWrite write, std::uint64_t number, bool compacts) {
  // The store may finish after the driver is gone: it must not keep it alive.
  std::weak_ptr<ReadyWriter> weak = group_.Share(this);
  group_.ports.log->Write(std::move(write), [weak = std::move(weak), number, compacts] {
    const auto self = weak.lock();
    if (!self) return;
    self->NotifyPersisted(number);
    if (!compacts) return;
    const GroupContext& group = self->group_;
    group.ports.snapshot_worker->Post(
        [log = group.ports.log, id = group.id] { log->RemoveCompacted(id); });
  });
}

void ReadyWriter::NotifyPersisted(std::uint64_t number) {
  GroupEvents::Persisted persisted{number, group_.Now()};
  group_.inbox.Push(&GroupEvents::persisted, persisted);
}

void ReadyWriter::OnPersisted(const GroupEvents::Persisted& persisted) {
  const auto ready = std::ranges::find(pending_, persisted.number, &PendingReady::number);
  SESHAT_CHECK(ready != pending_.end());
  ready->is_durable = true;
  const MonotonicTime at = persisted.at;
  const MonotonicTime sync_began = at - (ready->sync_took ? *ready->sync_took : Duration(0));
  in_flight_.OnDurable(ready->last_index, sync_began, at);
  if (ready->traced) {
    RecordDisk(*group_.ports.tracer, group_.options.core.id, ready->traced->trace,
               ready->traced->received, sync_began, at);
  }
}

void ReadyWriter::ReleaseDurable(MonotonicTime now) {
  while (!pending_.empty() && pending_.front().is_durable) {
    PendingReady ready = std::move(pending_.front());
    pending_.pop_front();
    group_.core.OnPersisted(ready.number, now);
    outbox_.Send(ready.messages);
    if (ready.installed) applier_.Reopen(*ready.installed);
  }
}

void ReadyWriter::OnSnapshotKept(SnapshotDescriptor snapshot) {
  if (snapshot.index < snapshot_index_) return;  // a newer one has been installed
  std::uint64_t tail_bytes = group_.options.log_tail_bytes;
  if (group_.view.impairment == Impairment::kLowSpace) {
    tail_bytes = std::min(tail_bytes, kShortLogTailBytes);
  }
  const LogIndex tail = log_sizes_.TailStart(group_.PartOf(tail_bytes));
  LogIndex to = std::min(snapshot.index, tail.Previous());
  std::uint64_t log_bytes_max = group_.options.log_bytes_max;
  // Followers keep unarchived entries too, since any replica may be asked for them.
  if (LogRetention* const retention = group_.ports.retention) {
    const bool may_hold = group_.view.impairment != Impairment::kLowSpace;
    const LogIndex archived = may_hold ? std::min(to, retention->Archived(group_.id)) : to;
    const std::uint64_t held =
        log_sizes_.BytesFrom(archived.Next()) - log_sizes_.BytesFrom(to.Next());
    if (retention->TryHold(group_.id, held)) {
      to = archived;
      log_bytes_max += held;
    }
  }
  snapshot_index_ = snapshot.index;
  bytes_since_snapshot_ = log_sizes_.BytesFrom(snapshot.index.Next());
  group_.core.OnSnapshotKept(std::move(snapshot));
  group_.core.Compact(to, log_sizes_.total() > log_bytes_max);
}

}  // namespace seshat
