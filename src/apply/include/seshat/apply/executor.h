// The executor: runs commands on keys, whatever they come from. It reads no clock, no disk but the
// rows', no network, no configuration: the same log entry gives the same reply and the same bytes
// on every replica.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/apply/read_hints.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/change_table.h"
#include "seshat/keyspace/encoding_limits.h"
#include "seshat/keyspace/expiry_index.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/keyspace/replicated_limits.h"
#include "seshat/ports/state_store.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"

namespace seshat {

// Where the applier's Keyspace has its rows from. May block.
std::unique_ptr<RowSource> MakeStoreRows(const StateStore& store, GroupId group);

// How often the clients' reads found a key, and how often none: one look-up for each key that a
// read-only command names. GETEX, GETDEL and SET with GET, which Redis counts too, are writes here.
// Threads: thread-safe. Source: Redis 7.0.15, lookupKey: INFO's keyspace_hits and keyspace_misses.
struct KeyLookups {
  std::atomic<std::uint64_t> hits{0};
  std::atomic<std::uint64_t> misses{0};
};

// Threads: a value type.
struct ApplyOptions {
  UnixMillis entry_time = {};  // from Keyspace::BeginEntry
  ReplicatedLimits limits = {};
  KeyLookups* lookups = nullptr;  // null: not counted
  std::uint64_t random_seed = 0;  // is added to the revision; 0 in the log
  const std::function<void()>* on_large_command = nullptr;  // see CommandBudget
};

// Decodes and runs one command of a log entry, as one revision. `scratch` saves allocations between
// commands. What is wrong with a client's command is an error *reply*. A command or transaction
// that exceeds its budget (command_budget.h) is rolled back and gets one too.
// Errors: those of the store, of DecodeDataCommand, and kFailedPrecondition for a command that this
//         version does not know, which only a newer leader can have proposed: the node must stop.
Result<Reply> ApplyDataCommand(std::string_view bytes, Keyspace& rows, const ApplyOptions& options,
                               DataCommand& scratch);
// The same for a command that is decoded.
Result<Reply> ApplyDataCommand(const DataCommand& command, Keyspace& rows,
                               const ApplyOptions& options);

struct WaitingClient {
  std::uint64_t number = 0;  // ServedClient
  NodeId node = {};
  std::uint64_t session = 0;
};
// Those whose numbers are above `after`, ascending. May block. Errors: kCorruption.
Result<std::vector<WaitingClient>> ReadWaitingClients(const StateView& view, std::uint64_t after);

// A group's rows for reads: those of a view or, for reads of one row, straight from the store.
// Threads: immutable. Lifetime: must not outlive its store or view.
struct ReadableRows {
  const StateStore* store = nullptr;
  GroupId group = {};
  ReadTier tier = ReadTier::kMemory;
  const StateView* view = nullptr;  // null: the newest state
};

// Threads: a value type; owned by its user.
struct ReadOutcome {
  enum class Kind {
    kReply,
    kWouldBlock,  // not in memory: run it again with ReadTier::kAnywhere where blocking is allowed
    kKeyDue,      // wait until the expiry of `due` has been applied, then run it again
    kNeedsLog,    // it has to change something: propose it as a write
    kNotYet,      // wait until more has been applied, then run it again
  };
  Kind kind = Kind::kReply;
  Reply reply = {};  // kReply
  DueKey due = {};   // kKeyDue: with it an expiry event can be made (ExpiringKey)
};

// What the values in the replies to some reads may take together. Replies are kept until the last
// of them is there, so one bound for each would be none.
struct ReplyBudget {
  std::size_t bytes_max = 0;
  std::size_t bytes = 0;  // of those so far
};

// Threads: a value type.
struct ReadOptions {
  int database = 0;
  // The leader's time that came with the read index or the lease. Entries may have been applied
  // since; the read then has the time of the last one.
  UnixMillis read_time = {};
  ReplicatedLimits limits = {};
  std::uint64_t random_seed = 0;  // another for each read: HRANDFIELD and the like pick by it
  KeyLookups* lookups = nullptr;  // null: not counted
  EncodingLimits encodings = {};  // this node's; in the log the defaults hold
  FeatureLevel level = kFeatureLevelMax;  // the cluster's
  const ReadHints* hints = nullptr;       // null: it looks at the row `applied`
  const ChangeTable* changes = nullptr;   // of the replica; null: it cannot validate
  // Empty at first. The caller keeps it from one run of a read to the next. Null: it runs only
  // once.
  std::vector<TransactionId>* awaited_locks = nullptr;
  // If set, receives the read's budget, which is valid until the read returns.
  const CommandBudget** command_budget = nullptr;
};

// What EXEC's row runs: arguments[1] is from EncodeTransaction.
// Pre: its commands are reads that never need the log.
Reply ReadTransaction(Transaction& txn, Arguments arguments);

// Runs one read. It sees one state, however many rows it reads. A reply that is over the budget
// becomes an error as soon as that is known, and takes nothing of it. The shard may turn it away
// (shard_state.h). Pre:    spec.run is set, and spec is no write; arguments[0] names it. Errors:
// those of the store; the node is stopping or must.
Result<ReadOutcome> ExecuteRead(const CommandSpec& spec, Arguments arguments,
                                const ReadableRows& rows, const ReadOptions& options,
                                ReplyBudget& budget);
// The same on rows of several shards (gathered_rows.h). It is turned away if they fail.
Result<ReadOutcome> ExecuteRead(const CommandSpec& spec, Arguments arguments, RowSource& gathered,
                                const ReadOptions& options, ReplyBudget& budget);

}  // namespace seshat
