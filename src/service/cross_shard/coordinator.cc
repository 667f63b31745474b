#include "cross_shard/coordinator.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "scripts/script_runner.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/replica/outcome_replies.h"

namespace seshat {

Coordinator::Coordinator(ShardCalls calls, const CommandSpec& spec, UnsentCommand command,
                         std::string user)
    : calls_(std::move(calls)),
      spec_(spec),
      command_(std::move(command)),
      user_(std::move(user)),
      rows_(calls_.context().NextSeed()) {
  SESHAT_CHECK(DecodeDataCommand(command_.encoded, decoded_).has_value());
  rows_.Want(decoded_, AllCommands());
  may_write_ = command_.kind != ForwardKind::kReads;
}

ShardScopes Coordinator::Scopes() const {
  ShardScopes scopes = table_->Split(rows_.scope());
  // Shard 1 has the sessions of clients, so it has to decide.
  if (scopes.empty() || command_.retry.session != 0) scopes.try_emplace(kFirstDataGroup);
  if (transaction_ != nullptr) scopes.try_emplace(transaction_->id().home);
  return scopes;
}

void Coordinator::Attempt(bool has_waited, ShardCalls::Done done) {
  done_ = std::move(done);
  until_ = calls_.Now() + calls_.context().options.request_timeout;
  table_ = calls_.table();
  has_waited_ = has_waited;
  has_run_ = false;
  decision_.Clear();
  script_calls_.clear();
  rows_.Forget();
  ShardScopes scopes = Scopes();
  transaction_ = std::make_shared<ShardTransaction>(calls_, scopes.begin()->first, may_write_);
  transaction_->Lock(std::move(scopes), /*in_order=*/attempts_++ > 0, Then(&Coordinator::Fetch));
}

ShardCalls::Done Coordinator::Then(void (Coordinator::*next)()) {
  return [self = shared_from_this(), next](Reply reply) {
    if (reply.IsError()) return self->End(std::move(reply));
    if (self->is_cancelled_) return self->End(NotApplied("the client has gone"));
    ((*self).*next)();
  };
}

void Coordinator::Fetch() {
  std::map<GroupId, v1::FetchRequest> requests;
  for (const auto& [group, scope] : Scopes()) requests.try_emplace(group);
  rows_.AskForMissing([&](Slot slot) { return table_->ShardOf(slot); }, requests);
  for (const WatchedKey& key : decoded_.watched) {
    if (has_run_) break;
    v1::WatchedKey& watched = *requests.at(table_->ShardOf(SlotOf(key.key))).add_watched();
    watched.set_key(std::string(key.key));
    watched.set_revision(key.revision.value());
    watched.set_database(static_cast<std::uint32_t>(key.database));
  }
  transaction_->Fetch(std::move(requests), Then(&Coordinator::OnFetched));
}

void Coordinator::OnFetched() {
  for (const auto& [group, fetched] : transaction_->fetched()) {
    if (!fetched.watched_changed()) continue;
    reply_ = Reply::NullArray();
    return Commit();
  }
  if (std::exchange(has_run_, true) || !command_.runs_scripts) return PostRun();
  calls_.CatchUp(kFirstDataGroup, Then(&Coordinator::PostRun));  // for scripts and users
}

void Coordinator::PostRun() {
  ServiceContext& context = calls_.context();
  Executor& executor = command_.runs_scripts ? *context.ports.scripts : context.NextReader();
  executor.Post([self = shared_from_this(), then = Then(&Coordinator::OnRun)]() mutable {
    Result<Reply> ran = self->Run();
    if (!ran) {
      self->calls_.context().ports.fatal->StopNode(std::move(ran).error().WithContext("scripts"));
      ran = NotApplied("this node is stopping");
    }
    self->calls_.lane().Push(
        [then = std::move(then), reply = *std::move(ran)]() mutable { then(std::move(reply)); });
  });
}

// OK, or the error reply that ends the attempt.
Result<Reply> Coordinator::Run() {
  for (const auto& [group, fetched] : transaction_->fetched()) {
    const Status added = rows_.Add(group, fetched);
    if (added) continue;
    const bool is_too_much = added.error().code() == ErrorCode::kResourceExhausted;
    return is_too_much ? TooLargeAcrossShards() : NotApplied(added.error().message());
  }
  ServiceContext& context = calls_.context();
  const auto round = ScriptRound::Begin(*context.ports.store, rows_, table_->state().limits);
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
                      context.scripts->RunGathered(*round, command, user_, was_stopped));
    reply_ = std::move(run.reply);
    script_calls_ = std::move(run.script_calls);
  } else if (Has(spec_.flags, CommandFlag::kBlocking) && command_.retry.session == 0) {
    SESHAT_TRY_ASSIGN(reply_, round->RunOrWait(decoded_, has_waited_, nothing_yet_));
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

void Coordinator::OnRun() {
  if (is_final_) return Commit();
  if (calls_.Now() >= until_) {
    return End(
        NotApplied("the command still asked for more keys of other shards when its time was up"));
  }
  transaction_->Extend(Scopes(), Then(&Coordinator::Fetch));
}

// Also without writes: only the home knows that the locks have held until now.
void Coordinator::Commit() {
  if (command_.retry.session != 0) {
    decision_.set_session(command_.retry.session);
    decision_.set_number(command_.retry.number);
    decision_.set_reply(ScriptRound::EncodeKeptReply(reply_));
  }
  transaction_->Commit(std::move(decision_), [self = shared_from_this()](Reply reply) {
    if (reply.IsError()) return self->End(self->may_write_ ? reply : AsNotApplied(reply));
    self->calls_.context().Count("cross_shard_transactions_total",
                                 "Commands of this node's clients that have locked slots.");
    if (reply.items.empty()) ReportScriptCalls(self->calls_.context(), self->script_calls_);
    self->End(std::move(reply.items.empty() ? self->reply_ : reply.items.front()));
  });
}

void Coordinator::End(Reply reply) {
  if (reply.IsError()) nothing_yet_.reset();
  std::exchange(transaction_, nullptr)->Abort();
  std::exchange(done_, nullptr)(std::move(reply));
}

}  // namespace seshat
