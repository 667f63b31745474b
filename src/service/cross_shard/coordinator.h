// Coordinator: runs one command of a client on keys of any shards, atomically and serializably. It
// locks and fetches until a run has had all that it asked for, and commits what that run has
// changed. Source: docs/design.md#shards.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "cross_shard/shard_transaction.h"
#include "scripts/script_runner.h"
#include "seshat/apply/gathered_rows.h"
#include "seshat/apply/script_round.h"

namespace seshat {

// Threads: owned by the lane's executor, but for a run: until that ends, its thread has the rows.
class Coordinator : public std::enable_shared_from_this<Coordinator> {
 public:
  // `user`: whose rights its scripts have; empty: all rights.
  Coordinator(ShardCalls calls, std::shared_ptr<ScriptRunner> scripts, const CommandSpec& spec,
              UnsentCommand command, std::string user);

  // One attempt. After a reply that WhyTurnedAway knows there may be another; it then locks all
  // that the earlier ones have found out.
  Future<Reply> Attempt(bool has_waited);
  // Its client has gone: it does not commit, unless it has begun to.
  void Cancel() { is_cancelled_ = true; }

  // After an attempt. Set: it is a blocking command, and has found nothing in these keys.
  const std::optional<NothingYet>& nothing_yet() const { return nothing_yet_; }
  std::map<std::string, Revision> Revisions() const { return rows_.Revisions(); }

 private:
  ShardScopes Scopes() const;
  Reply UnlessCancelled(Reply reply) const;
  // Locks, fetches and runs until reply_ and decision_ are final.
  Future<Reply> Execute(ShardTransaction& transaction, bool has_waited);
  std::map<GroupId, v1::FetchRequest> FetchRequests(bool checks_watched);
  // Run, on a thread that may block.
  Future<Reply> RunElsewhere(const ShardTransaction& transaction, bool has_waited);
  Result<Reply> Run(const ShardTransaction& transaction, bool has_waited);
  void Prepare(ScriptRound& round);
  Future<Reply> Commit(ShardTransaction& transaction);

  const ShardCalls calls_;
  const std::shared_ptr<ScriptRunner> scripts_;
  const CommandSpec& spec_;
  const UnsentCommand command_;
  const std::string user_;
  DataCommand decoded_;  // of command_
  GatheredRows rows_;
  bool may_write_ = false;
  bool is_cancelled_ = false;
  std::size_t attempts_ = 0;

  // Of this attempt.
  std::shared_ptr<const RoutingTable> table_;
  std::optional<GroupId> home_;
  bool is_final_ = false;  // the last run needs no other
  Reply reply_;
  std::string script_calls_;  // of the last run
  v1::Decision decision_;
  std::optional<NothingYet> nothing_yet_;
};

}  // namespace seshat
