// BatchRun: one run of a batch's commands, in their order, on gathered rows. It changes nothing but
// memory, and may have to be repeated. Source: docs/design.md#writes-across-shards.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "seshat/cross_shard/gathered_writes.h"
#include "seshat/cross_shard/shard_reader.h"
#include "seshat/routing/script_runner.h"

namespace seshat {

// A client's command at the coordinator. It must not move once it is decoded.
struct BatchCommand {
  std::string bytes = {};
  DataCommand decoded = {};
  CommandScope scope = {};  // by its arguments, and the avoided slots that it has asked for
  bool needs_space = false;
  bool may_block = false;
  bool keeps_reply = false;  // in its session

  std::optional<Reply> verdict = {};  // it does not run, and this is its reply
  std::uint64_t seed = 0;
  bool was_stopped = false;        // its script was killed, and `verdict` says so
  bool has_changed_watch = false;  // a shard says so
  CommandOutcome outcome = {};     // of the last run
};

// Derives the rest of the first group of fields from `bytes`. Returns whether the command may
// write, publish, or stop its pipeline.
bool Decode(BatchCommand& command, const CommandTable& table);
// Whether the command could run in one shard instead.
bool HasOwnShard(const BatchCommand& command, const RoutingTable& table);

// The slots that commands must stay away from for now (Obstacles).
struct AvoidedSlots {
  SlotSet by_all = {};
  SlotSet by_growth = {};  // by commands that need space
};

// Threads: owned by its user; Run may block. Lifetime: must not outlive what it is given.
class BatchRun {
 public:
  enum class End {
    kComplete,
    kRepeat,       // a command got a verdict, or must leave the batch
    kInterrupted,  // rows().stop() says why
  };

  BatchRun(const Environment& env, ScriptRunner& scripts, ShardReader& reader,
           GatheredRows::Options options)
      : env_(env),
        scripts_(scripts),
        reader_(reader),
        rows_(*env.ports.store, reader, std::move(options)) {}

  // Before Run. Adds to `requests` the rows of other nodes that the commands name. If it
  // `checks_watches`, Take sets has_changed_watch anew. Other runs may share the requests.
  void Ask(std::span<BatchCommand* const> commands, bool checks_watches, FetchRequests& requests);
  // Takes a shard's reply to them. False: it is malformed.
  bool Take(GroupId shard, const v1::FetchReply& reply);
  // Once. With scripts, on their executor. Errors: the store's; the node must stop.
  Result<End> Run(std::span<BatchCommand* const> commands, const AvoidedSlots& avoided);

  GatheredRows& rows() { return rows_; }
  // So many of the commands stay in the batch. It ends early once it is large.
  std::size_t count() const { return count_; }
  // After a complete run.
  GatheredWrites& writes() { return writes_; }
  v1::Decision& kept_replies() { return decision_; }

 private:
  Result<End> RunAll(std::span<BatchCommand* const> commands, const AvoidedSlots& avoided);
  // kComplete: the next command may run.
  Result<End> RunOne(BatchCommand& command);
  Result<CommandOutcome> Execute(BatchCommand& command, bool& was_stopped);
  Status Keep(const BatchCommand& command);

  const Environment& env_;
  ScriptRunner& scripts_;
  ShardReader& reader_;
  GatheredRows rows_;
  GatheredWrites writes_{rows_, env_.options.move_chunk_bytes};
  std::unique_ptr<ScriptRound> round_;
  // The commands that watch keys, by shard, and by the key's position in the request.
  std::map<GroupId, std::map<std::uint32_t, BatchCommand*>> watchers_;
  v1::Decision decision_;
  std::size_t count_ = 0;
  std::size_t reply_bytes_ = 0;
};

}  // namespace seshat
