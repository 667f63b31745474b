// ReadyWriter: writes the core's Readys to the log store. It holds back what must wait for the disk
// until that Ready and all before it are durable. It also tracks the log's size, and compacts it.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "driver/entry_applier.h"
#include "driver/peer_outbox.h"
#include "driver/stored_log.h"

namespace seshat {

// Threads: owned by the group's raft executor.
class ReadyWriter {
 public:
  ReadyWriter(GroupContext& group, LoadedGroup& loaded, PeerOutbox& outbox,
              ProposalsInFlight& in_flight, EntryApplier& applier);

  // The next entries to be written belong to this traced append request.
  void TraceNextAppend(std::optional<FollowerTiming> timing) { traced_append_ = timing; }
  // Starts the write, and takes `messages_after_persist`. `state` is that of `ready.install`.
  void Write(Ready& ready, std::shared_ptr<IncomingState> state);
  void OnPersisted(const GroupEvents::Persisted& persisted);
  // Reports durable Readys to the core, in order, and sends the messages that waited for them.
  void ReleaseDurable(MonotonicTime now);

  // Compacts the log up to `snapshot`, except for a tail.
  void OnSnapshotKept(SnapshotDescriptor snapshot);

  std::uint64_t log_bytes() const { return log_sizes_.total(); }
  LogIndex snapshot_index() const { return snapshot_index_; }
  std::uint64_t bytes_since_snapshot() const { return bytes_since_snapshot_; }

 private:
  // A Ready whose write, or that of one before it, is not durable yet.
  struct PendingReady {
    std::uint64_t number = 0;
    bool is_durable = false;
    std::vector<Message> messages;
    LogIndex last_index = {};                  // of its entries; 0: it has none
    std::optional<LogIndex> installed = {};    // of the snapshot that it installs
    std::shared_ptr<Duration> sync_took = {};  // null without a tracer
    std::optional<FollowerTiming> traced = {};
  };

  LogWrite Encode(const Ready& ready);
  // Whether only its commit index is new, and was stored a moment ago.
  bool MaySkip(HardState state) const;
  void TrackLogSize(const LogWrite& write);
  void Submit(LogWrite write, std::uint64_t number, bool compacts);
  void NotifyPersisted(std::uint64_t number);  // any thread

  GroupContext& group_;
  PeerOutbox& outbox_;
  ProposalsInFlight& in_flight_;
  EntryApplier& applier_;
  std::deque<PendingReady> pending_;
  std::optional<FollowerTiming> traced_append_;
  LogSizes log_sizes_;
  LogIndex snapshot_index_;
  std::uint64_t bytes_since_snapshot_;
  std::optional<HardState> stored_state_;
  MonotonicTime state_stored_at_;
};

}  // namespace seshat
