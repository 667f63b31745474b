#include "seshat/cross_shard/guarded_round.h"

#include <algorithm>
#include <functional>
#include <ranges>
#include <set>
#include <utility>

#include "bundle_calls.h"
#include "seshat/apply/reply_delivery.h"
#include "seshat/base/try.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/routing/script_lease.h"

namespace seshat {
namespace {

// Of rows that the commands do not name, such as pages. Other scripts of this node wait meanwhile.
constexpr int kFurtherFetchesMax = 256;
// Of one unit. Each shard logs its share, and then stores it as a part until it runs.
constexpr std::size_t kWriteBytesMax = 1 << 20;
// A round runs no further stage once its units have written so much.
constexpr std::size_t kRoundBytesTarget = 4 << 20;

bool RunsScripts(const BatchCommand& command) {
  return command.decoded.origin.runs_scripts;
}

// The coordinator knows how to go on from a command that was stopped, or whose reply has no room.
bool AreAllAnswered(const GuardedStage& stage) {
  std::size_t bytes = 0;
  for (const BatchCommand& command : stage.commands) {
    if (command.verdict || command.outcome.reply.turned_away) return false;
    if (const std::size_t room = RoomOf(command.outcome.reply); room > kSmallReplyBytesMax) {
      bytes += room;
    }
  }
  return bytes <= stage.room;
}

}  // namespace

GuardedRound::GuardedRound(ShardCalls calls, std::shared_ptr<ScriptRunner> scripts,
                           std::vector<GuardedStage> stages, AvoidedSlots avoided, Duration timeout)
    : calls_(std::move(calls)),
      scripts_(std::move(scripts)),
      stages_(std::move(stages)),
      avoided_(std::move(avoided)),
      reader_(calls_),
      transaction_(calls_, kFirstDataGroup, /*needs_room=*/false, {.timeout = timeout}) {}

Future<CallStatus> GuardedRound::Run(MonotonicTime until) {
  Future<CallStatus> result;
  done_ = PromiseOf(result);
  // A script that has begun is waited for. Otherwise it would run here and at the coordinator at
  // once, and SCRIPT KILL might end the wrong one.
  calls_.lane().PushAt(until, [weak = weak_from_this()] {
    const std::shared_ptr<GuardedRound> self = weak.lock();
    if (self != nullptr && self->phase_.exchange(Phase::kOverdue) == Phase::kWaiting) {
      self->Finish(CallUnavailable("a shard or another script is slow"));
    }
  });
  FetchAndRun().Then(std::bind_front(&GuardedRound::Finish, shared_from_this()));
  return result;
}

void GuardedRound::Finish(CallStatus result) {
  if (done_) std::exchange(done_, nullptr)(std::move(result));
}

Future<CallStatus> GuardedRound::FetchAndRun() {
  const std::shared_ptr<GuardedRound> self = shared_from_this();
  const GroupReplica* const home = reader_.ReplicaOf(kFirstDataGroup);
  if (home == nullptr) co_return CallTurnedAway(TurnedAway::kElsewhere);
  // First, so that the texts and users that the scripts see are at least as new.
  text_changes_ = home->info->changes.applied()->shard.text_changes;
  auto commands = stages_ | std::views::transform(&GuardedStage::commands) | std::views::join;
  const bool has_scripts = std::ranges::any_of(commands, RunsScripts);
  const bool has_texts = std::ranges::all_of(commands, [&](const BatchCommand& command) {
    return !RunsScripts(command) || scripts_->lease()->Covers({&command.bytes, 1});
  });
  if (!has_texts) SESHAT_CO_TRY_RESULT(co_await calls_.CatchUp(kFirstDataGroup));
  SESHAT_CO_TRY_RESULT(co_await Fetch());
  reader_.BeforeFetch([this, left = kFurtherFetchesMax]() mutable {
    return left-- > 0 && phase_ == Phase::kRunning && transaction_.failures().empty();
  });
  const Future<CallStatus> ran =
      WaitingTask::Run(calls_, {.runs_scripts = has_scripts, .may_wait = !reader_.HasAllReplicas()},
                       [this](WaitingTask& task) {
                         reader_.FetchThrough(&transaction_, &task);
                         return RunStages(task);
                       });
  co_return co_await ran;
}

CallStatus GuardedRound::RunStages(const WaitingTask& task) {
  Phase waiting = Phase::kWaiting;
  phase_.compare_exchange_strong(waiting, Phase::kRunning);
  for (auto [stage, run] : std::views::zip(stages_, runs_)) {
    if (task.is_cancelled() || phase_ == Phase::kOverdue || unit_bytes_ > kRoundBytesTarget) break;
    if (Status status = RunStage(stage, run); !status) {
      calls_.env().ports.fatal->StopNode(std::move(status).error().WithContext("guards"));
      return CallUnavailable("this node is stopping");
    }
    run = {};
  }
  return {};
}

Future<CallStatus> GuardedRound::Fetch() {
  const MonotonicTime begun_at = calls_.Now();
  const GroupReplica* const home = reader_.ReplicaOf(kFirstDataGroup);
  const std::shared_ptr<const AppliedState> applied =
      home ? home->info->changes.applied() : nullptr;
  if (applied == nullptr || applied->holds_expiry || applied->clock_shift) {
    co_return CallTurnedAway(TurnedAway::kElsewhere);
  }
  clock_correction_ = applied->clock_correction;
  FetchRequests requests;
  std::vector<std::set<GroupId>> shards(stages_.size());  // that each stage names
  for (auto [stage, named] : std::views::zip(stages_, shards)) {
    StageRun& its = runs_.emplace_back();
    for (BatchCommand& command : stage.commands) {
      its.commands.push_back(&command);
      command.seed = calls_.env().NextSeed();
      for (const SlotRange& range : command.scope.slots) {
        for (Slot slot = range.first; slot <= range.last; slot = slot.Next()) {
          named.insert(reader_.ShardOf(slot));
        }
      }
    }
    // This node's replicas catch up, and tell the time.
    for (const GroupId shard : named) requests.try_emplace(shard);
    its.run = std::make_unique<BatchRun>(calls_.env(), *scripts_, reader_,
                                         GatheredRows::Options{.is_guarded = true});
    its.run->Ask(its.commands, /*checks_watches=*/true, requests);
  }
  SESHAT_CO_TRY_RESULT(co_await transaction_.Fetch(std::move(requests)));
  std::vector<UnixMillis> times = {home->group->CurrentStamp()};
  bool is_usable = true;
  for (const auto& [shard, fetched] : transaction_.fetched()) {
    times.push_back({fetched.time_ms()});
    is_usable &= fetched.has_clock_correction() && fetched.clock_correction() == clock_correction_;
    // To a shard that has given its slot away, a watched key looks changed.
    const ShardPlacement* const placement = reader_.table().state().FindShard(shard);
    is_usable &=
        fetched.changed_watches().empty() ||
        (placement && !SlotSet::Decode(fetched.foreign_slots())->Overlaps(placement->slots));
  }
  for (const auto& [its, named] : std::views::zip(runs_, shards)) {
    for (const GroupId shard : named) {
      is_usable &= its.run->Take(shard, transaction_.fetched().at(shard));
    }
  }
  if (is_usable && ClocksAgree(times, calls_.Now() - begun_at)) co_return CallStatus();
  co_return CallTurnedAway(TurnedAway::kElsewhere);
}

Status GuardedRound::RunStage(GuardedStage& stage, StageRun& its) {
  BatchRun& run = *its.run;
  SESHAT_TRY_ASSIGN(const BatchRun::End end, run.Run(its.commands, avoided_));
  const bool is_whole = end == BatchRun::End::kComplete && run.count() == its.commands.size() &&
                        !calls_.is_stopping() && !reader_.HasLostReplica(run.rows());
  GatheredWrites& writes = run.writes();
  const std::size_t bytes = writes.size_bytes();
  if (is_whole && AreAllAnswered(stage) && !writes.needs_staging() && bytes <= kWriteBytesMax &&
      std::ranges::all_of(writes.writes() | std::views::values, ChangesOnlyKeys)) {
    MakeUnit(stage, run);
    unit_bytes_ += bytes;
    stage.end =
        stage.unit->shares().empty() ? GuardedStage::End::kAnswered : GuardedStage::End::kGuarded;
    return {};
  }
  // A script that was killed must not run again. The others of its stage are then sent anew.
  const bool has_stopped = std::ranges::any_of(stage.commands, &BatchCommand::was_stopped);
  stage.end = has_stopped ? GuardedStage::End::kAnswered : GuardedStage::End::kRefused;
  for (BatchCommand& command : stage.commands) {
    // An assignment would leave a string its buffer.
    std::exchange(command.outcome,
                  CommandOutcome::Applied(command.was_stopped ? *command.verdict
                                                              : ReplyOf(TurnedAway::kBehind)));
  }
  return {};
}

void GuardedRound::MakeUnit(GuardedStage& stage, BatchRun& run) const {
  std::map<GroupId, v1::GuardedWrite> shares;
  const Guards& guards = run.rows().guards();
  guards.Encode(
      [&](Slot slot) -> v1::Guard& { return *shares[reader_.ShardOf(slot)].add_guards(); });
  bool grows = false;
  for (const BatchCommand& command : stage.commands) {
    grows = grows || command.needs_space;
    if (command.has_changed_watch) continue;  // that is final
    for (const WatchedKey& key : command.decoded.watched) {
      *shares[reader_.ShardOf(SlotOf(key.key))].add_watched() = ToProto(key);
    }
  }
  for (auto& [shard, write] : run.writes().writes()) {
    for (const v1::Root& root : write.roots())
      stage.written_keys.push_back(MarkOfRow(root.row_key()));
    *shares[shard].mutable_write() = std::move(write);
  }
  std::size_t weight = guards.weight();
  for (auto& [shard, share] : shares) {
    share.set_clock_correction(clock_correction_);
    weight += static_cast<std::size_t>(share.watched_size());
  }
  stage.unit = std::make_shared<Unit>();
  stage.unit->SetGuarded(shares, weight, grows);
  if (std::ranges::any_of(stage.commands, RunsScripts)) stage.unit->SetTextChanges(text_changes_);
}

}  // namespace seshat
