// ScriptRound: what runs at the leader before it is in the log: scripts, and what came with them.
//
// A script may do what no two machines do alike, so only one runs it, and the log has what it
// wrote. Others apply that in the place of the script, if what it read is unchanged; else the
// whole round runs again. Source: docs/design.md#scripts.
//
// The coordinator of commands across shards runs its batches the same way, on gathered rows.
#pragma once

#include <cstddef>
#include <cstdint>
#include <expected>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/apply/executor.h"
#include "seshat/apply/gathered_rows.h"
#include "seshat/base/error.h"
#include "seshat/base/random.h"
#include "seshat/base/time.h"
#include "seshat/commands/command_spec.h"
#include "seshat/commands/command_table.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/resp/reply.h"

namespace seshat {

class RoundReads;

// Texts that a group keeps for its clients. Of a user: his rules.
enum class TextKind { kScript, kLibrary, kUser };

// A blocking command on gathered rows has found nothing.
struct NothingYet {
  std::string command = {};                        // what runs when one of its keys has changed
  std::int64_t timeout_ms = 0;                     // 0: for ever
  std::string signature = {};                      // WaitSignatureOf, for nodes of release 1.0
  std::map<std::string, Revision> revisions = {};  // of its keys, by row key; 0: absent

  // By row key: a name that is equal for the commands that wait for the same thing of that key.
  std::map<std::string, std::string> Lines() const;
  // It travels to the client's node in the place of a reply.
  Reply Encode() const;
  static std::optional<NothingYet> Decode(const Reply& reply);
};

// Texts are read from this node's replica of shard 1. Errors are the store's: the node must stop.
// Threads: owned by its user. Lifetime: must not outlive its store.
class ScriptRound {
 public:
  struct Options {
    GroupId group = {};
    Term term = {};         // that this node leads
    UnixMillis stamp = {};  // the leader's time
    ReplicatedLimits limits = {};
    std::uint64_t random_seed = 0;  // of reads
    bool is_early = false;          // other writes are in flight (round_reads.h)
  };
  // The round sees the shard as it is now, whatever is applied later. May block, as all that
  // follows. Errors: also kNotFound, if the replica has been removed.
  static Result<std::unique_ptr<ScriptRound>> Begin(const StateStore& store,
                                                    const Options& options);
  // `level` is the cluster's. Lifetime: must not outlive `gathered`.
  static std::unique_ptr<ScriptRound> Begin(const StateStore& store, GatheredRows& gathered,
                                            const ReplicatedLimits& limits, FeatureLevel level);

  FeatureLevel level() const { return rows_.applied().feature_level; }
  UnixMillis now() const { return options_.entry_time; }
  UnixMillis WallTime() const { return ShiftTime(now(), rows_.applied().clock_offset_ms); }
  // Another one each time, for a script's own random numbers.
  std::uint64_t NextSeed() { return Random(++random_seed_ + begun_at_.value()).Next(); }

  // --- One run: what one command of a client comes to.

  // The reply that the command had when it ran before.
  Result<std::optional<Reply>> FindKept(const CommandOrigin& origin);
  // Set if the reply of the run does not fit into the room of its stage. The command gets this one
  // instead, and what it has written must be undone.
  Result<std::optional<Reply>> RefusalOfReply(const CommandOrigin& origin, const Reply& reply);
  // Whether the shard takes the command. If not, the run is interrupted.
  Result<bool> Admit(const DataCommand& command, const CommandTable& table);
  // Set: the run has needed what is not here, and must not count. Nothing more runs until EndRun.
  std::optional<TurnedAway> interruption() const { return interruption_; }
  // Set: the run has exceeded its budget, and this is its reply. The round must be discarded.
  const std::optional<Reply>& refusal() const { return refusal_; }
  // Charges a reply that is kept until the run ends. False: refusal() is set.
  bool HoldReply(const Reply& reply);
  // A command as it came from a client, on its own or in a transaction.
  Result<Reply> Run(std::string_view encoded);
  // A command that a script calls. Pre: spec.run is set.
  Result<Reply> Call(const CommandSpec& spec, int database, Arguments arguments);
  Result<bool> IsUnchanged(const WatchedKey& watched);
  std::size_t written_bytes() const { return written_bytes_; }    // of this run
  std::size_t read_key_bytes() const { return read_key_bytes_; }  // of those that this run lists
  // For CLIENT TRACKING, with CommandOrigin::lists_reads. Nothing: they are too many.
  const std::optional<std::set<std::string, std::less<>>>& read_keys() const { return read_keys_; }
  Result<bool> EndRun(const CommandOrigin& origin, const Reply& reply);

  // --- Texts. What is set is part of the run.

  Result<std::optional<std::string>> FindText(TextKind kind, std::string_view name);
  // In the order of their names.
  Result<std::vector<std::string>> Texts(TextKind kind);
  // An empty text removes it.
  Result<Reply> SetText(TextKind kind, std::string_view name, std::string_view text);
  Result<Reply> ClearTexts(TextKind kind);

  // All nodes' subscribers get it when the round is applied.
  Result<Reply> Publish(bool is_for_shard, std::string_view channel, std::string_view text);

  // Of the rows that all runs have changed. Sessions count for a sixteenth, or one with many kept
  // replies would end every round after its first command.
  std::size_t changed_bytes() const {
    return rows_.changed_bytes() - session_bytes_ + (session_bytes_ / 16);
  }
  // False: no run has written, was turned away, or has taken a key as expired.
  bool needs_log() const { return needs_log_; }
  Revision begun_at() const { return begun_at_; }
  // An early round cannot be validated. Its run is interrupted, and it must be discarded.
  bool is_abandoned() const;
  bool is_early() const { return reads_ != nullptr; }
  // For the log. Pre: !is_abandoned().
  std::string Encode() const;

  // --- On gathered rows.

  // Before each run. Runs with equal arguments make up the same keys from time and random numbers.
  void BeginGathered(UnixMillis now, std::uint64_t seed, const CommandBudget& budget);
  // In the place of Run, for a blocking command whose client can wait. It may give NothingYet.
  Result<Reply> RunOrWait(const DataCommand& command);
  // As GatheredRows::CheckReads. In one shard it only abandons an early round, so that no long
  // script runs twice.
  Result<Reply> CheckReads();
  // In the place of EndRun. Returns the reply as its session keeps it.
  Result<std::string> EndGathered(const CommandOrigin& origin, const Reply& reply);
  // Whether a run has flushed or swapped databases. No other run may follow it.
  bool has_changed_databases() const { return rows_.has_changed_databases(); }
  // In the place of Encode: gives `take` the changed rows, and the commands that publish or change
  // texts. It may read more rows, and be interrupted like a run.
  using TakeChanges = std::function<void(Keyspace& rows, const std::vector<std::string>& commands)>;
  Result<Reply> TakeWrites(const TakeChanges& take);

 private:
  ScriptRound(std::unique_ptr<RowSource> source, GatheredRows* gathered, const Options& options,
              const AppliedState& applied);

  // What `run` gives, unless the run is interrupted. `scope` gives what it needs.
  template <typename Scope, typename Function>
  Result<Reply> RunWithin(const Scope& scope, const Function& run);
  Result<Reply> RunBoundedRead(const CommandSpec& spec, const DataCommand& command);
  void BeginRun();
  // Pre: no budget is set.
  void KeepReply(const CommandOrigin& origin, std::string_view kept);
  bool is_guarded() const { return gathered_ != nullptr && gathered_->options().is_guarded; }
  void InterruptIfAbandoned();
  // Before it runs. Not every command can run early, or under guards.
  void NoteCommand(const CommandSpec& spec);
  // The arguments are those of TouchedKeys.
  template <typename... Command>
  void InterruptIfParked(const Command&... command);
  void ListReads(const CommandSpec& spec, Arguments arguments);
  const Reply& Refuse(OverBudget& over);
  // One of RoundCommands.
  Result<Reply> RunOwn(const std::vector<std::string_view>& arguments);

  GatheredRows* const gathered_;  // null: it runs on one shard
  const std::unique_ptr<RowSource> source_;
  RoundReads* reads_ = nullptr;  // in `source_`; null: it is not early
  Keyspace rows_;
  const Revision begun_at_;
  ApplyOptions options_;
  std::uint64_t random_seed_;
  std::vector<std::string> writes_;  // of this run
  std::size_t written_bytes_ = 0;
  bool reads_keys_ = false;                                      // likewise
  std::optional<std::set<std::string, std::less<>>> read_keys_;  // likewise
  std::size_t read_key_bytes_ = 0;                               // likewise
  std::optional<TurnedAway> interruption_;                       // likewise
  std::size_t first_change_ = 0;                                 // likewise
  std::optional<Reply> refusal_;
  std::vector<std::string> runs_;
  std::size_t session_bytes_ = 0;  // among the changed rows
  bool needs_log_ = false;
  bool is_of_importer_ = false;  // this run
  const bool has_first_shard_;
};

// FUNCTION DUMP and RESTORE. The error is a reply.
std::string DumpTexts(const std::vector<std::string>& texts);
std::expected<std::vector<std::string>, Reply> ReadDumpedTexts(std::string_view dump);

// Commands that rounds write, and that no client can send.
//   SESHAT.PUBLISH channel text               every node's subscribers get it; SPUBLISH likewise
//   SESHAT.SETTEXT SCRIPT|LIBRARY name text   an empty text removes it
//   SESHAT.CLEARTEXTS SCRIPT|LIBRARY
//   SESHAT.SETUSER name rules                 no rules: the user is removed
std::span<const CommandSpec> RoundCommands();

}  // namespace seshat
