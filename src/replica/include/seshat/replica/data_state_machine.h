// DataStateMachine: what a data group's committed entries are applied to: keys and values.
//
// It runs the commands of an entry over a Keyspace, writes them in atomic batches of
// bounded size, and hands the replies to whoever proposed them on this node. It reads nothing but
// the entries and the group's own keyspace, so all replicas come to the same bytes.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/apply/executor.h"
#include "seshat/apply/row_prefetch.h"
#include "seshat/apply/slot_copy.h"
#include "seshat/base/error.h"
#include "seshat/base/locked_pointer.h"
#include "seshat/base/mutex.h"
#include "seshat/keyspace/change_table.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/keyspace/replicated_limits.h"
#include "seshat/ports/metrics.h"
#include "seshat/ports/state_store.h"
#include "seshat/raft/state_machine.h"
#include "seshat/replica/command_waiter.h"
#include "seshat/replica/event_log.h"
#include "seshat/replica/expiry_schedule.h"
#include "seshat/replica/recent_flushes.h"
#include "seshat/replica/state_marks.h"

namespace seshat {

// The state that a split preloads. Every replica keeps it, so that a new leader can continue.
struct PinnedView {
  std::uint64_t move = 0;
  std::shared_ptr<const StateView> view = {};
};

// What others may see of a data group's applied state.
// Threads: thread-safe.
struct DataGroupInfo {
  explicit DataGroupInfo(const ReplicatedLimits& its_limits = {}, std::size_t event_bytes_max = 0)
      : limits(its_limits), events(event_bytes_max) {}

  const ReplicatedLimits limits;
  struct Database {
    std::atomic<std::uint64_t> key_count{0};
    std::atomic<std::uint64_t> volatile_count{0};       // keys that have an expiry
    std::atomic<std::uint64_t> volatile_hash_count{0};  // hashes that have fields with a TTL
  };
  std::array<Database, kDatabaseCount> databases;   // as SELECT knows them
  std::atomic<std::uint64_t> commands_applied{0};   // since start; marks do not count
  std::atomic<std::uint64_t> keys_expired{0};       // since start
  std::atomic<std::uint64_t> fields_expired{0};     // of hashes, since start
  std::atomic<std::uint64_t> garbage_objects{0};    // Garbage::ObjectCount
  std::atomic<std::uint64_t> objects_collected{0};  // since start
  std::atomic<std::uint64_t> written_weight{0};  // WeightAsGarbage, summed while there is garbage
  KeyLookups lookups;                            // by this node, since start
  ReadHints hints;
  ChangeTable changes;
  std::atomic<bool> needs_upkeep{false};  // it has locks, decisions, an import or foreign keys
  LockedPointer<std::shared_ptr<ChangedRows>> changed_rows;  // set while this node moves slots away
  LockedPointer<std::shared_ptr<const PinnedView>> pinned;   // set by kPinView
  ExpirySchedule expiries;
  StateMarks marks;
  RecentFlushes flushes;
  EventLog events;
  LockedPointer<std::weak_ptr<ClientEventListener>> clients;
  std::atomic<std::uint64_t> waiting_clients{0};  // of all nodes
  // Whether clients of some node shall hear of every change (ClientEvents::changes).
  std::atomic<bool> reports_keys{false};
  // What this node has copied to another shard in the move of slots that it drives now.
  std::atomic<std::uint64_t> keys_moved{0};
};

struct DataStateMachineOptions {
  GroupId group = kFirstDataGroup;
  // From the replicated settings, fixed when the cluster was founded: replicas must agree.
  ReplicatedLimits limits;
  Gauge* key_count = nullptr;        // storage_num_keys; null: not reported
  Gauge* garbage_objects = nullptr;  // storage_garbage_objects; likewise
  // Held from when a command turns out to be large until its batch is written, so that the shards
  // of a node need the memory of one budget together. Null: the group is alone.
  Mutex* large_commands = nullptr;
  // Set on a node that lets clients log in without a quorum, and so perhaps before the log is
  // replayed. A change of users then writes out all rows.
  bool syncs_users = false;
  // A batch is written once its rows and replies take this much memory.
  std::size_t batch_bytes_max = std::size_t{32} << 20;
};

// Threads: as StateMachine.
class DataStateMachine final : public StateMachine {
 public:
  // Reads how far the group has come and, one seek for each slot in use, what will expire; every
  // row, when its digest is not known. May block.
  // Pre:      `store` has the group.
  // Lifetime: the store outlives the state machine.
  // Errors:   kCorruption; kFailedPrecondition when a newer version of Seshat wrote a row.
  static Result<std::unique_ptr<DataStateMachine>> Open(StateStore& store,
                                                        const DataStateMachineOptions& options);

  ~DataStateMachine() override { info_->pinned.Store(nullptr); }

  LogIndex AppliedIndex() const override { return applied().index; }
  UnixMillis GroupClock() const override { return applied().clock; }
  std::int64_t ClockOffsetMs() const override { return applied().clock_offset_ms; }
  Status Apply(std::vector<CommittedEntry> entries) override;
  bool WantsReadAhead() const override { return entries_to_read_ahead_ > 0; }
  void ReadAhead(const CommittedEntry& entry) override;
  Status Reopen() override;
  Result<StateFacts> Describe(const StateView& view) const override;
  std::unique_ptr<StateAudit> NewAudit() const override;

  // For Service::AddDataGroup.
  std::shared_ptr<DataGroupInfo> info() const { return info_; }

 private:
  // A reply that may be handed over only once the batch it describes is written.
  struct Answer {
    std::unique_ptr<ProposalWaiter> waiter;
    Reply reply;
  };

  DataStateMachine(StateStore& store, const DataStateMachineOptions& options);

  Status ApplyEntries(std::span<CommittedEntry> entries);
  Status ApplyEntry(CommittedEntry& entry);
  // Decodes the first of these commands into `decoded_`, and prefetches their rows. Returns how
  // many.
  Result<std::size_t> DecodeAhead(std::span<const std::string_view> commands);
  Status ApplyCommand(const DataCommand& command, std::unique_ptr<ProposalWaiter> waiter,
                      UnixMillis time);
  void EndEntry(const CommittedEntry& entry, bool must_write);
  bool IsBatchFull() const;
  void WritePart(const CommittedEntry& entry, std::size_t commands);
  void WriteBatch(LogIndex index, Term term);
  void PinView();
  void CollectEvents(LogIndex index);
  void TellClients();
  void ForgetEvents();
  void CountForCollection(const KeyspaceBatch& batch);
  void PublishCounts();
  const AppliedState& applied() const { return keyspace_->applied(); }

  StateStore& store_;
  const std::unique_ptr<RowSource> rows_;
  const DataStateMachineOptions options_;
  std::optional<Keyspace> keyspace_;  // empty only while it is opened
  const std::shared_ptr<DataGroupInfo> info_;
  std::vector<DataCommand> decoded_;  // kept for their buffers
  RowPrefetch prefetch_;
  std::size_t position_ = 0;  // among the commands of all entries of one Apply
  std::atomic<int> entries_to_read_ahead_ = 0;
  std::uint64_t last_move_ = 0;      // as of the last batch
  std::vector<EntryEvents> events_;  // of the batch
  Term told_term_;                   // the last one that clients know of
  std::size_t commands_in_batch_ = 0;
  std::vector<Answer> answers_;  // likewise
  std::size_t answer_bytes_ = 0;
  Term last_term_;  // of the last entry that was applied whole
  std::optional<MutexLock> large_command_lock_;
  const std::function<void()> on_large_command_;
  bool is_marked_ = false;                      // by the entry that was applied last
  std::optional<std::uint64_t> pins_for_move_;  // likewise
};

}  // namespace seshat
