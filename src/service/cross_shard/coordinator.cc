#include "cross_shard/coordinator.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/replica/outcome_replies.h"

namespace seshat {

Coordinator::Coordinator(ShardCalls calls, std::shared_ptr<ScriptRunner> scripts,
                         const CommandSpec& spec, UnsentCommand command, std::string user)
    : calls_(std::move(calls)),
      scripts_(std::move(scripts)),
      spec_(spec),
      command_(std::move(command)),
      user_(std::move(user)),
      rows_(calls_.env().NextSeed()) {
  SESHAT_CHECK(DecodeDataCommand(command_.encoded, decoded_).has_value());
  rows_.Want(decoded_, calls_.env().commands);
  may_write_ = command_.kind != ForwardKind::kReads;
}

ShardScopes Coordinator::Scopes() const {
  ShardScopes scopes = table_->Split(rows_.scope());
  // Shard 1 has the sessions of clients, so it has to decide.
  if (scopes.empty() || command_.retry.session != 0) scopes.try_emplace(kFirstDataGroup);
  if (home_) scopes.try_emplace(*home_);
  return scopes;
}

Future<Reply> Coordinator::Attempt(bool has_waited) {
  const std::shared_ptr<Coordinator> self = shared_from_this();  // its stage may go first
  table_ = calls_.table();
  home_.reset();
  decision_.Clear();
  script_calls_.clear();
  rows_.Forget();
  home_ = Scopes().begin()->first;
  ShardTransaction transaction(calls_, *home_, may_write_);
  Reply reply = co_await Execute(transaction, has_waited);
  if (!reply.IsError()) reply = co_await Commit(transaction);
  if (reply.IsError()) nothing_yet_.reset();
  transaction.Abort();
  co_return reply;
}

Reply Coordinator::UnlessCancelled(Reply reply) const {
  return is_cancelled_ && !reply.IsError() ? NotApplied("the client has gone") : std::move(reply);
}

Future<Reply> Coordinator::Execute(ShardTransaction& transaction, bool has_waited) {
  const MonotonicTime until = calls_.Now() + calls_.env().options.request_timeout;
  const bool in_order = attempts_++ > 0;
  SESHAT_CO_TRY(UnlessCancelled(co_await transaction.Lock(Scopes(), in_order)));
  for (bool is_first = true;; is_first = false) {
    SESHAT_CO_TRY(UnlessCancelled(co_await transaction.Fetch(FetchRequests(is_first))));
    for (const auto& [group, fetched] : transaction.fetched()) {
      if (!fetched.watched_changed()) continue;
      reply_ = Reply::NullArray();
      co_return Reply::Ok();
    }
    if (is_first && command_.runs_scripts) {  // shard 1 has the scripts and users
      SESHAT_CO_TRY(UnlessCancelled(co_await calls_.CatchUp(kFirstDataGroup)));
    }
    SESHAT_CO_TRY(UnlessCancelled(co_await RunElsewhere(transaction, has_waited)));
    if (is_final_) co_return Reply::Ok();
    if (calls_.Now() >= until) {
      co_return NotApplied(
          "the command still asked for more keys of other shards when its time was up");
    }
    SESHAT_CO_TRY(UnlessCancelled(co_await transaction.Extend(Scopes())));
  }
}

std::map<GroupId, v1::FetchRequest> Coordinator::FetchRequests(bool checks_watched) {
  std::map<GroupId, v1::FetchRequest> requests;
  for (const auto& [group, scope] : Scopes()) requests.try_emplace(group);
  rows_.AskForMissing([&](Slot slot) { return table_->ShardOf(slot); }, requests);
  if (!checks_watched) return requests;
  for (const WatchedKey& key : decoded_.watched) {
    v1::WatchedKey& watched = *requests.at(table_->ShardOf(SlotOf(key.key))).add_watched();
    watched.set_key(std::string(key.key));
    watched.set_revision(key.revision.value());
    watched.set_database(static_cast<std::uint32_t>(key.database));
  }
  return requests;
}

Future<Reply> Coordinator::RunElsewhere(const ShardTransaction& transaction, bool has_waited) {
  Environment& env = calls_.env();
  Executor& executor = command_.runs_scripts ? *env.ports.scripts : env.NextReader();
  Future<Reply> reply;
  executor.Post(
      [this, &transaction, has_waited, done = calls_.lane().Bind(PromiseOf(reply))]() mutable {
        Result<Reply> ran = Run(transaction, has_waited);
        if (ran) return done(*std::move(ran));
        calls_.env().ports.fatal->StopNode(std::move(ran).error().WithContext("scripts"));
        done(NotApplied("this node is stopping"));
      });
  return reply;
}

// OK, or the error reply that ends the attempt.
Result<Reply> Coordinator::Run(const ShardTransaction& transaction, bool has_waited) {
  for (const auto& [group, fetched] : transaction.fetched()) {
    const Status added = rows_.Add(group, fetched);
    if (added) continue;
    const bool is_too_much = added.error().code() == ErrorCode::kResourceExhausted;
    return is_too_much ? TooLargeAcrossShards() : NotApplied(added.error().message());
  }
  const auto round = ScriptRound::Begin(*calls_.env().ports.store, rows_, table_->state().limits);
  // The shards have compared what was watched.
  const std::string command =
      decoded_.watched.empty()
          ? command_.encoded
          : EncodeTransaction(
                {}, std::vector<std::string>(decoded_.commands.begin(), decoded_.commands.end()));
  nothing_yet_.reset();
  bool was_stopped = false;
  if (command_.runs_scripts) {
    SESHAT_TRY_ASSIGN(CommandOutcome run,
                      scripts_->RunGathered(*round, command, user_, was_stopped));
    reply_ = std::move(run.reply);
    script_calls_ = std::move(run.script_calls);
  } else if (Has(spec_.flags, CommandFlag::kBlocking) && command_.retry.session == 0) {
    SESHAT_TRY_ASSIGN(reply_, round->RunOrWait(decoded_, has_waited, nothing_yet_));
  } else {
    SESHAT_TRY_ASSIGN(reply_, round->Run(command));
  }
  if (round->refusal()) return *round->refusal();
  is_final_ = was_stopped || rows_.IsComplete();
  if (is_final_ && !was_stopped) Prepare(*round);
  return decision_.ByteSizeLong() > kTransactionBytesMax ? TooLargeAcrossShards() : Reply::Ok();
}

void Coordinator::Prepare(ScriptRound& round) {
  std::map<GroupId, v1::ShardWrite> writes;
  for (const auto& [group, scope] : Scopes()) writes.try_emplace(group);
  round.TakeWrites([&](Slot slot) { return table_->ShardOf(slot); }, writes);
  if (std::ranges::all_of(writes,
                          [](const auto& each) { return each.second.ByteSizeLong() == 0; })) {
    return;
  }
  for (auto& [group, write] : writes) {
    write.set_shard(group.value());
    *decision_.add_writes() = std::move(write);
  }
}

// Also without writes: only the home knows that the locks have held until now.
Future<Reply> Coordinator::Commit(ShardTransaction& transaction) {
  if (command_.retry.session != 0) {
    decision_.set_session(command_.retry.session);
    decision_.set_number(command_.retry.number);
    decision_.set_reply(ScriptRound::EncodeKeptReply(reply_));
  }
  Reply reply = co_await transaction.Commit(std::move(decision_));
  if (reply.IsError()) co_return may_write_ ? reply : AsNotApplied(reply);
  calls_.env().Count("cross_shard_transactions_total",
                     "Commands of this node's clients that have locked slots.");
  if (!reply.items.empty()) co_return std::move(reply.items.front());  // of an earlier attempt
  calls_.routing().clients.ReportScriptCalls(script_calls_);
  co_return std::move(reply_);
}

}  // namespace seshat
