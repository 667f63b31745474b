#include "seshat/cross_shard/batch.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "seshat/apply/command_scope.h"
#include "seshat/base/try.h"
#include "seshat/cluster/clock_skew.h"

namespace seshat {
namespace {

constexpr GroupId kHome = kFirstDataGroup;

const CallFailure* FindPermanent(const std::map<GroupId, CallFailure>& failures) {
  for (const auto& [shard, failure] : failures) {
    if (failure.kind == CallFailure::Kind::kPermanent) return &failure;
  }
  return nullptr;
}

}  // namespace

Batch::Batch(ShardCalls calls, std::shared_ptr<ScriptRunner> scripts,
             std::vector<BatchCommand*> commands, Setup setup)
    : calls_(std::move(calls)),
      scripts_(std::move(scripts)),
      commands_(std::move(commands)),
      setup_(std::move(setup)) {
  for (BatchCommand* command : commands_) {
    command->seed = calls_.env().NextSeed();
    has_scripts_ = has_scripts_ || command->decoded.origin.runs_scripts;
    has_watches_ = has_watches_ || !command->decoded.watched.empty();
    needs_space_ = needs_space_ || (command->needs_space && !command->verdict);
  }
}

Future<CallStatus> Batch::Commit() {
  const MonotonicTime until = calls_.Now() + calls_.env().options.request_timeout;
  // The home has the sessions, scripts and users.
  SESHAT_CO_TRY_RESULT(co_await calls_.CatchUp(kHome));
  // In this order. With a term of another node, the batch would fence out that node's batches.
  const GroupReplica home = calls_.routing().router.FindReplica(kHome);
  setup_.terms.term = std::max(home.info->changes.applied()->term, Term(1));
  if (!home.group->IsLeader()) co_return CallUnavailable("this node does not lead shard 1");
  while (true) {
    const CallStatus attempt = co_await Attempt();
    if (attempt) break;
    transaction_->Abort();
    order_turns_ = {};
    const CallFailure* const permanent = attempt.error().kind == CallFailure::Kind::kPermanent
                                             ? &attempt.error()
                                             : FindPermanent(transaction_->failures());
    if (permanent != nullptr && Isolate(*permanent)) continue;
    failures_.insert(transaction_->failures().begin(), transaction_->failures().end());
    if (!failures_.empty()) co_return std::unexpected(failures_.begin()->second);
    waits_ = attempt.error().kind == CallFailure::Kind::kLockLost;
    if (!waits_ || calls_.Now() >= until) co_return attempt;
  }
  const CallStatus decided = co_await Decide();
  order_turns_ = {};
  co_return decided;
}

bool Batch::Isolate(const CallFailure& failure) {
  read_ = {};
  if (commands_.size() > 1) {
    commands_.resize(commands_.size() / 2);
    return true;
  }
  BatchCommand& command = *commands_.front();
  if (command.verdict) return false;
  // In its own shard, no rows need to travel.
  command.verdict =
      HasOwnShard(command, reader_->table()) ? ReplyOf(TurnedAway::kElsewhere) : failure.reply;
  return true;
}

CommandScope Batch::DeclaredScope() const {
  CommandScope scope;
  for (const BatchCommand* command : commands_) {
    if (!command->verdict) scope.Add(command->scope);
  }
  return scope;
}

Future<CallStatus> Batch::Attempt() {
  const MonotonicTime begun_at = calls_.Now();
  const MonotonicTime until = begun_at + calls_.env().options.request_timeout;
  times_.clear();
  run_.reset();
  reader_.emplace(calls_);
  transaction_.emplace(calls_, kHome, needs_space_, setup_.terms);
  // Scripts may use other keys than they name, so they run first to show which. Other commands
  // would only risk a second run.
  CommandScope scope = DeclaredScope();
  if (waits_ || !has_scripts_ || has_watches_ || scope.texts) {
    scope.Add(read_);
    SESHAT_CO_TRY_RESULT(co_await Lock(scope));
  }
  for (bool is_first = true; calls_.Now() < until; is_first = false) {
    SESHAT_CO_TRY_RESULT(co_await Prepare(is_first));
    SESHAT_CO_TRY_RESULT(co_await Run());
    if (end_ == BatchRun::End::kRepeat) continue;
    CommandScope read;
    run_->rows().ForEachRead([&](GroupId, const ReadSet& reads) { read.slots.Add(reads.slots); });
    read_.Add(read);
    const bool is_complete = end_ == BatchRun::End::kComplete;
    bool is_valid = is_complete && IsLocked(read);
    const bool needs_no_locks = transaction_->scopes().empty() && run_->writes().writes().empty();
    if (is_complete && !is_valid && needs_no_locks)
      SESHAT_CO_TRY_RESULT(co_await Validate(is_valid));
    if (!is_valid) {
      SESHAT_CO_TRY_RESULT(co_await Lock(read));
      if (is_complete) SESHAT_CO_TRY_RESULT(co_await Validate(is_valid));
    }
    if (!is_valid) continue;
    SESHAT_CO_TRY_RESULT(CheckClocks(calls_.Now() - begun_at));
    co_return co_await Stage();
  }
  co_return CallUnavailable("the command still asked for more keys when its time was up");
}

bool Batch::IsLocked(const CommandScope& scope) const {
  SlotSet locked;
  for (const auto& [group, held] : transaction_->scopes()) locked.Add(held.slots);
  return locked.Contains(scope.slots);
}

Future<CallStatus> Batch::Lock(CommandScope scope) {
  ShardScopes scopes = reader_->table().Split(scope);
  const bool is_first = transaction_->scopes().empty();
  if (is_first) reader_->ForgetTimes();
  if (is_first && waits_) {
    // It holds no orders back, because it waits for parts.
    scopes.try_emplace(kHome);
    co_return co_await transaction_->Lock(std::move(scopes), /*waits=*/true);
  }
  if (!waits_ && !order_turns_ && calls_.env().KeepsAllReplies()) {
    const Future<Credit> granted;
    order_turns_ = calls_.routing().order_turns->TryAcquire(Routing::kAllOrderTurns);
    if (!order_turns_) {
      calls_.routing().order_turns->Acquire(Routing::kAllOrderTurns, kNever,
                                            calls_.lane().Bind(PromiseOf(granted)));
      order_turns_ = co_await granted;
    }
    transaction_->Overtake(reader_->ReplicaOf(kHome)->info->changes.applied()->shard);
  }
  co_return co_await transaction_->Extend(std::move(scopes));
}

Future<CallStatus> Batch::Prepare(bool is_first) {
  run_.emplace(calls_.env(), *scripts_, *reader_,
               GatheredRows::Options{.holder = transaction_->id(), .held = transaction_->scopes()});
  FetchRequests requests;
  if (transaction_->scopes().empty()) {  // the replicas catch up, and tell the time
    for (const auto& [group, scope] : reader_->table().Split(DeclaredScope())) requests[group];
  }
  run_->Ask(commands_, /*checks_watches=*/is_first, requests);
  SESHAT_CO_TRY_RESULT(co_await Fetch(std::move(requests)));
  for (const auto& [group, fetched] : transaction_->fetched()) {
    if (!run_->Take(group, fetched)) co_return CallUnavailable("another node's rows are malformed");
  }
  co_return CallStatus();
}

Future<CallStatus> Batch::RunElsewhere(WaitingTask::Options options,
                                       std::function<Result<CallStatus>(WaitingTask&)> work) {
  return WaitingTask::Run(
      calls_, options, [this, work = std::move(work)](WaitingTask& task) -> CallStatus {
        reader_->FetchThrough(&*transaction_, &task);
        Result<CallStatus> result = work(task);
        reader_->FetchThrough(nullptr, nullptr);
        if (result) return *std::move(result);
        calls_.env().ports.fatal->StopNode(std::move(result).error().WithContext("batch"));
        return CallUnavailable("this node is stopping");
      });
}

Future<CallStatus> Batch::Run() {
  const Future<CallStatus> ran =
      RunElsewhere({.runs_scripts = has_scripts_, .may_wait = !reader_->HasAllReplicas()},
                   [this](WaitingTask& /*task*/) -> Result<CallStatus> {
                     SESHAT_TRY_ASSIGN(end_, run_->Run(commands_, setup_.avoided));
                     return {};
                   });
  SESHAT_CO_TRY_RESULT(co_await ran);
  if (calls_.is_stopping()) co_return CallUnavailable("this node is stopping");  // it stops scripts
  if (reader_->HasLostReplica(run_->rows())) co_return CallTurnedAway(TurnedAway::kElsewhere);
  commands_.resize(run_->count());
  const std::optional<GatheringStop>& stop = run_->rows().stop();
  if (!stop || stop->kind == GatheringStop::Kind::kNeedsLocks) co_return CallStatus();
  if (stop->kind == GatheringStop::Kind::kShardFailed && transaction_->failures().empty()) {
    failures_.emplace(stop->shard, CallTurnedAway(TurnedAway::kElsewhere).error());
  }
  co_return CallTurnedAway(TurnedAway::kElsewhere);
}

Future<CallStatus> Batch::Validate(bool& is_valid) {
  const ShardScopes& held = run_->rows().options().held;
  const bool has_locks = !transaction_->scopes().empty();
  FetchRequests requests;
  std::vector<GroupId> groups;
  run_->rows().ForEachRead([&](GroupId group, const ReadSet& reads) {
    const auto scope = held.find(group);
    if (scope != held.end() && scope->second.slots.Contains(reads.slots)) return;
    groups.push_back(group);
    v1::ReadSet& validate = *requests[group].mutable_validate() = ToProto(reads);
    if (has_locks) validate.clear_expires_at_ms();  // a locked key does not expire
  });
  SESHAT_CO_TRY_RESULT(co_await Fetch(std::move(requests)));
  for (const auto& [group, fetched] : transaction_->fetched()) {
    if (has_locks) reader_->NoteTime(group, {fetched.time_ms()});
  }
  is_valid = std::ranges::all_of(
      groups, [&](GroupId group) { return transaction_->fetched().at(group).is_valid(); });
  if (!is_valid) CountReadConflict(calls_.env());
  co_return CallStatus();
}

Future<CallStatus> Batch::Fetch(FetchRequests requests) {
  SESHAT_CO_TRY_RESULT(co_await transaction_->Fetch(std::move(requests)));
  for (const auto& [group, fetched] : transaction_->fetched()) {
    times_.emplace_back(UnixMillis{fetched.time_ms()}, group);
  }
  co_return CallStatus();
}

CallStatus Batch::CheckClocks(Duration elapsed) {
  if (times_.empty()) return {};
  if (!run_->rows().has_ttls() && !run_->writes().has_ttls()) return {};
  const auto [behind, ahead] = std::ranges::minmax(times_);
  const std::int64_t apart_ms = ahead.first.value - behind.first.value;
  if (apart_ms <= kClockSkewMsMax + elapsed / std::chrono::milliseconds(1)) return {};
  return std::unexpected(CallFailure{
      CallFailure::Kind::kPermanent,
      Reply::Error(fmt::format("TRYAGAIN the command uses TTLs, and the clock of shard {} is {} s "
                               "ahead of shard {}; run `seshat clock correct`",
                               ahead.second.value(), apart_ms / 1000, behind.second.value()))});
}

Future<CallStatus> Batch::Stage() {
  if (!run_->writes().needs_staging()) co_return CallStatus();
  run_->rows().Hold(transaction_->scopes());
  const Future<CallStatus> staged = RunElsewhere({}, [this](WaitingTask& task) {
    return run_->writes().Stage([&](GroupId group, v1::StagedPages pages) {
      return task.Await<std::uint64_t>(
          [&] { return transaction_->Stage(group, std::move(pages)); });
    });
  });
  co_return co_await staged;
}

// Also without writes, if there are locks: only the home knows that they have held until now.
Future<CallStatus> Batch::Decide() {
  v1::Decision decision = std::move(run_->kept_replies());
  std::map<GroupId, v1::ShardWrite>& writes = run_->writes().writes();
  if (!writes.empty()) {
    for (const auto& [group, scope] : transaction_->scopes()) writes.try_emplace(group);
  }
  if (writes.size() > writes.count(kHome)) kept_decision_ = transaction_->id();
  for (auto& [group, write] : writes) {
    write.set_shard(group.value());
    *decision.add_writes() = std::move(write);
  }
  run_.reset();
  has_logged_ = !transaction_->scopes().empty() || decision.ByteSizeLong() > 0;
  if (!has_logged_) co_return CallStatus();
  for (const TransactionId& id : setup_.delivered) *decision.add_delivered() = ToProto(id);
  co_return co_await transaction_->Decide(std::move(decision));
}

}  // namespace seshat
