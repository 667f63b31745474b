#include "seshat/cross_shard/batch_run.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "seshat/apply/command_read_ahead.h"
#include "seshat/apply/command_scope.h"
#include "seshat/apply/pipelined_commands.h"
#include "seshat/apply/script_leases.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/ports/time_slice.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/space_check.h"

namespace seshat {
namespace {

// A batch takes no further command once its changed rows and replies are this large.
constexpr std::size_t kBatchBytesTarget = 4 << 20;
// A larger command that needs only one shard is sent there, so that its rows need not travel.
constexpr std::uint64_t kGuestBudgetBytes = 16 << 20;
constexpr std::uint64_t kGuestStepsMax = 8 << 20;
// Until shard 1 has applied an entry with the cluster's budget.
constexpr std::uint64_t kDefaultBudgetBytes = 8 * kTransactionBytesMax;

}  // namespace

bool Decode(BatchCommand& command, const CommandTable& table) {
  SESHAT_CHECK_MSG(DecodeDataCommand(command.bytes, command.decoded),
                   "it was checked when it came");
  command.scope = ScopeOf(command.decoded, table);
  const CommandOrigin& origin = command.decoded.origin;
  command.may_block = origin.node != 0 && command.decoded.kind == DataCommand::Kind::kClient &&
                      DataCommandTable().Resolve(command.decoded.arguments);
  bool may_write = origin.runs_scripts || origin.is_bounded;
  ForEachCommand(command.decoded, table, [&](const CommandSpec& spec, const DataCommand& /*one*/) {
    may_write = may_write || spec.IsWrite();
    command.needs_space = command.needs_space || NeedsSpace(spec);
  });
  if (may_write) return true;
  ForEachCommand(command.decoded, DataCommandTable(),
                 [&](const CommandSpec& spec, const DataCommand& /*one*/) {
                   may_write = may_write || spec.full_name == kLoggedMessage;
                 });
  return may_write;
}

void BatchRun::Ask(std::span<BatchCommand* const> commands, bool checks_watches,
                   FetchRequests& requests) {
  const bool has_all_replicas = reader_.HasAllReplicas();
  for (BatchCommand* command : commands) {
    if (checks_watches) command->has_changed_watch = false;
    if (command->verdict) continue;
    if (!has_all_replicas) {
      ForEachCommand(command->decoded, env_.commands,
                     [&](const CommandSpec& spec, const DataCommand& one) {
                       rows_.Expect(one.database, KeysOf(spec, one.arguments));
                     });
    }
    if (!checks_watches) continue;
    for (const WatchedKey& key : command->decoded.watched) {
      const GroupId shard = reader_.ShardOf(SlotOf(key.key));
      watchers_[shard].emplace(requests[shard].watched_size(), command);
      *requests[shard].add_watched() = ToProto(key);
    }
  }
  rows_.AskAhead(requests);
}

bool BatchRun::Take(GroupId shard, const v1::FetchReply& reply) {
  if (!rows_.Add(shard, reply)) return false;
  reader_.NoteTime(shard, {reply.time_ms()});
  for (const auto& [position, command] : watchers_[shard]) {
    command->has_changed_watch |= std::ranges::binary_search(reply.changed_watches(), position);
  }
  return true;
}

Result<BatchRun::End> BatchRun::Run(std::span<BatchCommand* const> commands,
                                    const AvoidedSlots& avoided) {
  const bool has_scripts = std::ranges::any_of(
      commands, [](const BatchCommand* command) { return command->decoded.origin.runs_scripts; });
  const ClusterState& cluster = reader_.table().state();
  round_ = ScriptRound::Begin(*env_.ports.store, rows_, cluster.limits, cluster.feature_level);
  if (has_scripts) scripts_.SetRound(round_.get());
  Result<End> end = RunAll(commands, avoided);
  if (has_scripts) scripts_.SetRound(nullptr);
  return end;
}

Result<BatchRun::End> BatchRun::RunAll(std::span<BatchCommand* const> commands,
                                       const AvoidedSlots& avoided) {
  count_ = commands.size();
  std::size_t i = 0;
  CommandReadAhead ahead(
      env_.commands, i, count_,
      [&](CommandRows& wanted, std::size_t at) { wanted.Add(commands[at]->bytes); },
      [&](Slot slot) { return rows_.ShardOf(slot); });
  const TimeSlice slice(*env_.ports.clock);
  for (; i < count_; ++i) {
    rows_.Avoid(commands[i]->needs_space ? avoided.by_growth : avoided.by_all);
    SESHAT_TRY_ASSIGN(const End end, RunOne(*commands[i]));
    // Each undone command repeats the run, so the batch ends with the first.
    if (end == End::kRepeat && RoomNeededBy(*commands[i]->verdict) > 0) count_ = i + 1;
    if (end != End::kComplete) return end;
    const bool is_full = round_->changed_bytes() + reply_bytes_ > kBatchBytesTarget;
    const bool is_slice_used = commands[i]->outcome.has_used_share = slice.IsUsed();
    if (is_full || round_->has_changed_databases() || is_slice_used) count_ = i + 1;
  }
  SESHAT_TRY(round_->TakeWrites(std::bind_front(&GatheredWrites::Take, &writes_)));
  if (rows_.stop()) return End::kInterrupted;
  if (writes_.size_bytes() <= kTransactionBytesMax) return End::kComplete;
  if (count_ == 1) {
    commands.front()->verdict = TooLargeAcrossShards();
  } else {
    --count_;
  }
  return End::kRepeat;
}

bool HasOwnShard(const BatchCommand& command, const RoutingTable& table) {
  const CommandOrigin& origin = command.decoded.origin;
  return !origin.runs_scripts && (origin.session & kClientSession) == 0 &&
         table.Find(command.scope).value_or(nullptr) != nullptr;
}

Result<BatchRun::End> BatchRun::RunOne(BatchCommand& command) {
  SESHAT_TRY_ASSIGN(std::optional<Reply> kept, round_->FindKept(command.decoded.origin));
  if (kept) {
    command.outcome = CommandOutcome::Applied(*std::move(kept));
    return End::kComplete;
  }
  const bool is_guest = HasOwnShard(command, reader_.table());
  const std::uint64_t cluster_budget =
      reader_.ReplicaOf(kFirstDataGroup)->info->hints.command_bytes_max();
  const std::uint64_t budget = cluster_budget != 0 ? cluster_budget : kDefaultBudgetBytes;
  round_->BeginGathered(reader_.TimeOf(command.scope.slots, rows_), command.seed,
                        is_guest
                            ? CommandBudget(std::min(kGuestBudgetBytes, budget), kGuestStepsMax)
                            : CommandBudget::AtLevel(round_->level(), budget));
  bool was_stopped = false;
  SESHAT_TRY_ASSIGN(command.outcome, Execute(command, was_stopped));
  if (const std::optional<GatheringStop>& stop = rows_.stop()) {
    command.scope.slots.Add(stop->slots);
    return End::kInterrupted;
  }
  if (round_->refusal()) {
    command.verdict = is_guest ? ReplyOf(TurnedAway::kElsewhere) : *round_->refusal();
    return End::kRepeat;
  }
  if (was_stopped) {
    command.verdict = command.outcome.reply;
    command.was_stopped = true;
    if (round_->written_bytes() > 0) return End::kRepeat;
  }
  SESHAT_TRY_ASSIGN(std::optional<Reply> refusal,
                    round_->RefusalOfReply(command.decoded.origin, command.outcome.reply));
  if (refusal) {
    command.verdict = refusal;
    if (round_->written_bytes() > 0) return End::kRepeat;
    command.outcome = CommandOutcome::Applied(*std::move(refusal));
  }
  reply_bytes_ += MemoryOf(command.outcome.reply) + round_->read_key_bytes();
  SESHAT_TRY(Keep(command));
  return End::kComplete;
}

Result<CommandOutcome> BatchRun::Execute(BatchCommand& command, bool& was_stopped) {
  const DataCommand& decoded = command.decoded;
  SESHAT_TRY_ASSIGN(const bool is_admitted, round_->Admit(decoded, env_.commands));
  if (round_->interruption() == kTextsAreLeased) scripts_.lease()->RevokeAll();
  if (!is_admitted) return CommandOutcome::Applied(ReplyOf(*round_->interruption()));
  if (command.verdict) return CommandOutcome::Applied(*command.verdict);
  bool has_changed = command.has_changed_watch;
  for (const WatchedKey& watched : decoded.watched) {
    SESHAT_TRY_ASSIGN(const bool is_unchanged, round_->IsUnchanged(watched));
    has_changed = has_changed || !is_unchanged;
  }
  if (has_changed) return CommandOutcome::Applied(Reply::NullArray());
  if (decoded.origin.runs_scripts) return scripts_.RunGathered(decoded, command.bytes, was_stopped);
  std::string unwatched;
  if (!decoded.watched.empty()) {
    unwatched = EncodeTransaction(
        {}, std::vector<std::string>(decoded.commands.begin(), decoded.commands.end()));
  }
  SESHAT_TRY_ASSIGN(Reply reply, command.may_block
                                     ? round_->RunOrWait(decoded)
                                     : round_->Run(unwatched.empty() ? command.bytes : unwatched));
  return CommandOutcome::Applied(std::move(reply));
}

Status BatchRun::Keep(const BatchCommand& command) {
  const CommandOrigin& origin = command.decoded.origin;
  const bool is_of_client = (origin.session & kClientSession) != 0;
  // A client may repeat its own number after a refusal.
  const bool is_repeatable = is_of_client && command.verdict && command.verdict->IsNotApplied();
  SESHAT_TRY_ASSIGN(std::string reply, round_->EndGathered(is_repeatable ? CommandOrigin() : origin,
                                                           command.outcome.reply));
  if (is_repeatable || !command.keeps_reply) return {};
  v1::KeptReply& kept = *decision_.add_replies();
  kept.set_session(origin.session);
  kept.set_number(origin.number);
  kept.set_answered_below(origin.answered_below);
  if (round_->level() >= kFeatureLevelKeptReplies) kept.set_follows(origin.follows);
  kept.set_reply(std::move(reply));
  return {};
}

}  // namespace seshat
