#include "seshat/cross_shard/spanning_read_stage.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "seshat/apply/command_read_ahead.h"
#include "seshat/apply/command_scope.h"
#include "seshat/base/check.h"
#include "seshat/ports/time_slice.h"
#include "seshat/routing/read_stage.h"

namespace seshat {
namespace {

// Then the reads join the coordinator's next batch.
constexpr std::size_t kConflictsMax = 3;
constexpr std::size_t kRoundReplyBytesTarget = 1 << 20;
constexpr Duration kRetryPause = std::chrono::milliseconds(10);
// By which a replica's estimate of its shard's time may be wrong. It is far behind after a start,
// and can be far ahead after an outage of the voters.
constexpr Duration kTimeErrorMax = std::chrono::milliseconds(100);

using Permits = std::vector<Result<ReadPermit>>;

Future<Permits> AwaitPermits(IoLane& lane, const std::vector<const GroupReplica*>& replicas) {
  struct Waiting {
    Permits permits;
    std::size_t missing = 1;
    UniqueFunction<void(Permits)> done;
  };
  Future<Permits> result;
  const auto waiting = std::make_shared<Waiting>();
  waiting->permits.resize(replicas.size());
  waiting->done = lane.Bind(PromiseOf(result));
  const auto count_down = [](Waiting& all) {
    if (--all.missing == 0) all.done(std::move(all.permits));
  };
  for (std::size_t i = 0; i < replicas.size(); ++i) {
    if (replicas[i]->group->TryLeaseRead(*waiting->permits[i])) continue;
    ++waiting->missing;
    lane.RequestRead(replicas[i]->group, [waiting, i, count_down](Result<ReadPermit> permit) {
      waiting->permits[i] = std::move(permit);
      count_down(*waiting);
    });
  }
  count_down(*waiting);
  return result;
}

}  // namespace

SpanningReadStage::SpanningReadStage(StageSetup its_setup)
    : Stage(std::move(its_setup), kFirstDataGroup),
      memory_(std::make_shared<GatherMemory>(setup().client)),
      calls_(setup(), memory_) {}

bool SpanningReadStage::Takes(const CommandSpec& spec) {
  return spec.data.slots == nullptr && spec.data.awaited_slots == nullptr &&
         (spec.keys.first != 0 || spec.keys.count_at != 0 ||
          Has(spec.flags, CommandFlag::kMovableKeys) || spec.node.runs_queue);
}

void SpanningReadStage::Add(const CommandSpec& spec, Arguments arguments,
                            const ReadOptions& options, bool is_long) {
  is_long_ |= is_long;
  open_.push_back(
      {AddOpen(spec), OwnedArguments(arguments), options, ScopeOf(spec, arguments).slots});
}

void SpanningReadStage::Start() {
  Serve().Then([self = Share(this)](const Reply& end) {
    end.IsError() ? self->SettleAll(end) : self->Finish();
  });
}

Future<Reply> SpanningReadStage::Serve() {
  const std::shared_ptr<Stage> self = shared_from_this();
  for (std::size_t conflicts = 0; next_ < open_.size() && reply_bytes_ < kStageReplyBytesTarget;) {
    if (std::exchange(must_pause_, false)) co_await calls_.SleepUntil(calls_.Now() + kRetryPause);
    if (abandoned() || env().stopping) co_return Unreadable("this node is stopping");
    if (memory_->refused_bytes() > 0 && age() >= env().options.request_timeout) {
      co_return NoRoomForReply(env(), memory_->refused_bytes());
    }
    must_pause_ = !memory_->BeginAttempt();
    if (must_pause_) continue;
    Round round(calls_);
    const GroupReplica* const first_shard = round.reader.ReplicaOf(kFirstDataGroup);
    if (first_shard != nullptr && first_shard->group->ShouldBeBypassed()) break;
    SESHAT_CO_TRY(ToReply(co_await Read(round)));
    if (memory_->refused_bytes() > 0) round.end = next_;
    if (round.end > next_) std::ignore = co_await Validate(round);
    SettleValid(round);
    if (must_pause_ || round.pause == Pause::kNone || memory_->refused_bytes() > 0) continue;
    if (round.pause == Pause::kNeedsLog && Has(answers_.front().spec->flags, CommandFlag::kAlone)) {
      answers_.front().needs_log = true;
      Settle(open_[next_++].index, {});
    }
    if (round.pause != Pause::kConflict || ++conflicts == kConflictsMax) break;
    CountReadConflict(env());
    std::vector<Future<CallStatus>> locks;
    for (const auto& [shard, slots] : round.locked)
      locks.push_back(AwaitLocks(calls_, shard, slots));
    std::ignore = co_await AwaitAll(locks);
  }
  TurnAwayRest();
  co_return Reply::Ok();
}

Future<CallStatus> SpanningReadStage::Read(Round& round) {
  round.end = next_;
  const bool has_all_replicas = round.reader.HasAllReplicas();
  if (!has_all_replicas) {
    round.remote.emplace(calls_, kFirstDataGroup, /*needs_room=*/false);
    // A read keeps its partial result while it waits for other nodes.
    round.reader.BeforeFetch([this, &round] {
      return Hold(round, round.running != nullptr ? round.running->bytes() : 0);
    });
    std::ignore = co_await FetchAhead(round);
  }
  if (round.pause != Pause::kNone) co_return CallStatus();
  if (!is_long_) Walk(round);
  if (!is_long_ && round.pause != Pause::kWouldBlock) co_return CallStatus();
  round.rows.AllowDiskReads();
  const Future<CallStatus> walked =
      WaitingTask::Run(calls_, {.may_wait = !has_all_replicas}, [this, &round](WaitingTask& task) {
        round.reader.FetchThrough(round.remote ? &*round.remote : nullptr, &task);
        Walk(round);
        return CallStatus();
      });
  co_return co_await walked;
}

Future<CallStatus> SpanningReadStage::FetchAhead(Round& round) {
  FetchRequests requests;
  for (const Open& open : std::span(open_).subspan(next_)) {
    if (unreadable_.Overlaps(open.slots)) continue;
    const CommandSpec& spec = *answers_[open.index].spec;
    if (!spec.node.runs_queue) {
      round.rows.Expect(open.options.database, KeysOf(spec, open.arguments.view()));
      continue;
    }
    DataCommand transaction;
    SESHAT_CHECK(DecodeDataCommand(open.arguments.view()[1], transaction).has_value());
    ForEachCommand(transaction, env().commands,
                   [&](const CommandSpec& queued, const DataCommand& one) {
                     round.rows.Expect(one.database, KeysOf(queued, one.arguments));
                   });
  }
  round.rows.AskAhead(requests);
  const CallStatus status = co_await round.remote->Fetch(std::move(requests));
  for (const auto& [shard, error] : round.remote->failures()) OnShardFailed(round, shard, error);
  if (!status) round.pause = Pause::kConflict;
  for (const auto& [shard, fetched] : round.remote->fetched()) {
    if (!round.rows.Add(shard, fetched)) round.pause = Pause::kCannot;
  }
  co_return status;
}

void SpanningReadStage::Walk(Round& round) {
  const GroupReplica* const first_shard = round.reader.ReplicaOf(kFirstDataGroup);
  round.pause = first_shard == nullptr ? Pause::kCannot : Pause::kNone;
  CommandReadAhead ahead(
      env().commands, round.end, open_.size(),
      [this](CommandRows& wanted, std::size_t i) {
        const Open& open = open_[i];
        wanted.Add(open.options.database, *answers_[open.index].spec, open.arguments.view());
      },
      [&](Slot slot) { return round.rows.ShardOf(slot); });
  const MonotonicTime slice_end = env().Now() + kTimeSlice;
  for (; round.pause == Pause::kNone && round.end < open_.size(); ++round.end) {
    if (round.reply_bytes > kRoundReplyBytesTarget) return;
    if (round.end > next_ && env().Now() >= slice_end) return;
    Open& open = open_[round.end];
    if (unreadable_.Overlaps(open.slots)) {
      open.reply = why_unreadable_;
      continue;
    }
    round.pause = Pause::kCannot;
    if (open.slots.IsAll()) return;
    open.options.read_time = round.reader.TimeOf(open.slots, round.rows);
    open.options.lookups = &first_shard->info->lookups;
    open.options.hints = &first_shard->info->hints;
    open.options.command_budget = &round.running;
    ReplyBudget budget{.bytes_max = env().options.reply_bytes_max};
    Result<ReadOutcome> outcome = ExecuteRead(*answers_[open.index].spec, open.arguments.view(),
                                              round.rows, open.options, budget);
    round.running = nullptr;
    if (!outcome)
      return env().ports.fatal->StopNode(std::move(outcome).error().WithContext("read"));
    if (const std::optional<GatheringStop>& stop = round.rows.stop()) {
      if (stop->kind == GatheringStop::Kind::kNeedsLocks) round.pause = Pause::kConflict;
      return;
    }
    if (outcome->kind == ReadOutcome::Kind::kWouldBlock) round.pause = Pause::kWouldBlock;
    if (outcome->kind == ReadOutcome::Kind::kNeedsLog) round.pause = Pause::kNeedsLog;
    if (outcome->kind != ReadOutcome::Kind::kReply) return;
    // Only its shard knows whether a watched key has been absent all the time.
    if (answers_[open.index].spec->node.runs_queue && outcome->reply == Reply::NullArray()) return;
    const std::size_t bytes = ReplyMemoryBytes(outcome->reply);
    if (!Hold(round, bytes)) return;
    round.pause = Pause::kNone;
    round.reply_bytes += bytes;
    open.reply = std::move(outcome->reply);
  }
}

bool SpanningReadStage::Hold(const Round& round, std::size_t bytes) {
  return memory_->Set(round.reply_bytes + round.rows.page_bytes() + bytes);
}

Future<CallStatus> SpanningReadStage::Validate(Round& round) {
  std::vector<std::pair<GroupId, const ReadSet*>> local;
  std::vector<std::pair<GroupId, const ReadSet*>> remote;
  std::vector<const GroupReplica*> replicas;
  FetchRequests requests;
  round.rows.ForEachRead([&](GroupId shard, const ReadSet& reads) {
    const GroupReplica* const replica = round.reader.ReplicaOf(shard);
    (replica != nullptr ? local : remote).emplace_back(shard, &reads);
    if (replica != nullptr) replicas.push_back(replica);
    if (replica == nullptr) *requests[shard].mutable_validate() = ToProto(reads);
  });
  const Future<Permits> permitted = AwaitPermits(lane(), replicas);
  if (!remote.empty()) std::ignore = co_await round.remote->Fetch(std::move(requests));
  const Permits permits = co_await permitted;

  for (const auto& [shard, reads] : remote) {
    const auto fetched = round.remote->fetched().find(shard);
    if (fetched != round.remote->fetched().end() && fetched->second.is_valid()) continue;
    Invalidate(round, reads->slots);
    const auto failure = round.remote->failures().find(shard);
    if (failure != round.remote->failures().end()) {
      OnShardFailed(round, shard, failure->second);
    } else {
      round.locked[shard] = reads->slots;  // or changed
    }
  }
  for (std::size_t i = 0; i < local.size(); ++i) {
    const auto [shard, reads] = local[i];
    const Validity validity =
        permits[i] ? ValidateHere(round, shard, *reads, *permits[i]) : Validity::kChanged;
    if (validity == Validity::kValid) continue;
    Invalidate(round, reads->slots);
    if (validity == Validity::kLocked) round.locked[shard] = reads->slots;
    if (!permits[i]) OnShardFailed(round, shard, {.reply = UnreadableBecause(permits[i].error())});
  }
  co_return CallStatus();
}

Validity SpanningReadStage::ValidateHere(Round& round, GroupId shard, const ReadSet& reads,
                                         const ReadPermit& permit) const {
  const DataGroupInfo& info = *round.reader.ReplicaOf(shard)->info;
  if (info.hints.is_closed()) return Validity::kChanged;
  if (reads.expires_at != UnixMillis()) {  // replies may show TTLs
    const std::chrono::milliseconds behind(permit.leader_time.value -
                                           round.reader.TimeOf(shard).value);
    if (behind < -kTimeErrorMax) return Validity::kChanged;
    if (behind > calls_.Now() - round.begun_at + kTimeErrorMax) return Validity::kChanged;
  }
  return info.changes.Validate(reads, info.changes.applied()->shard, permit.leader_time);
}

void SpanningReadStage::Invalidate(Round& round, const SlotSet& slots) {
  round.pause = Pause::kConflict;
  // A transaction may have read more than it names.
  const auto is_affected = [&](const Open& open) {
    return open.slots.Overlaps(slots) || answers_[open.index].spec->node.runs_queue;
  };
  std::size_t end = next_;
  while (end < round.end && !is_affected(open_[end])) ++end;
  round.end = end;
}

void SpanningReadStage::OnShardFailed(const Round& round, GroupId shard,
                                      const CallFailure& failure) {
  const ShardPlacement* const placement = round.reader.table().state().FindShard(shard);
  if (placement == nullptr || failure.IsTurnedAway()) return;
  if (failure.kind == CallFailure::Kind::kPermanent) return;  // a batch finds the read at fault
  must_pause_ = true;
  if (age() < env().options.leaderless_wait) return;
  unreadable_.Add(placement->slots);
  why_unreadable_ = failure.reply;
}

void SpanningReadStage::SettleValid(const Round& round) {
  // An assignment would leave a string its buffer.
  for (Open& open : std::span(open_).subspan(round.end)) std::exchange(open.reply, {});
  if (round.end == next_) return;
  memory_->Keep(round.reply_bytes);
  reply_bytes_ += round.reply_bytes;
  const Duration took = age();
  for (; next_ < round.end; ++next_) {
    Open& open = open_[next_];
    const CommandSpec& spec = *answers_[open.index].spec;
    Settle(open.index, std::move(open.reply));
    if (spec.node.runs_queue) {
      clients().NoteIfSlow(*client(), open.arguments.view()[1], took);
    } else {
      clients().NoteIfSlow(*client(), spec, open.arguments.view(), took);
    }
  }
}

void SpanningReadStage::TurnAwayRest() {
  const TurnedAway why =
      reply_bytes_ < kStageReplyBytesTarget ? TurnedAway::kBehind : TurnedAway::kNoRoom;
  for (const Open& open : std::span(open_).subspan(next_)) {
    Answer& answer = answers_[open.index];
    Settle(open.index, ReplyOf(why));
    answer.unsent = std::make_unique<UnsentCommand>(UnsentCommand{
        .encoded = EncodeRead(open.options.database, *answer.spec, open.arguments.view()),
        .kind = ForwardKind::kReads});
  }
}

}  // namespace seshat
