#include "seshat/cross_shard/slot_mover.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "moves/chunk_window.h"
#include "moves/move_pace.h"
#include "moves/shard_preload.h"
#include "seshat/apply/slot_copy.h"
#include "seshat/base/size_limits.h"
#include "seshat/base/try.h"
#include "seshat/cluster/shard_changes.h"
#include "seshat/cross_shard/shard_transaction.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/expiry_index.h"

namespace seshat {
namespace {

// Under steady writes, a pass may never fit into one chunk.
constexpr std::size_t kPassesMax = 16;
// Clients are not paused for a shorter pass, because they can wait for it at the hand-over.
constexpr Duration kShortPass = std::chrono::milliseconds(500);
constexpr Duration kClientPause = std::chrono::milliseconds(400);
constexpr Duration kBetweenPausesMin = std::chrono::milliseconds(100);
// A move that is throttled to this time per chunk gains nothing from overlap, and would report
// its progress and its errors late.
constexpr std::chrono::milliseconds kSlowChunk{200};
// The copy is kept current while the archive takes its first base of the target.
constexpr std::chrono::milliseconds kDelayedPassInterval{200};
// A scan passes this many in some tens of milliseconds.
constexpr std::uint64_t kTombstonesPerStep = 8192;
// TTLs become shorter by as much as the target's clock is ahead.
constexpr std::int64_t kClockAheadMsMax = 500;
// For a clock that is further behind, the slots would stay locked too long.
constexpr std::int64_t kClockWaitMsMax = 500;
// What a log entry and its message add to a step, at most.
constexpr std::size_t kStepEnvelopeBytes = std::size_t{64} << 10;

// A step is one log entry, and an entry that a replica does not accept stops the shard.
Status CheckStepSize(std::size_t step_bytes) {
  if (step_bytes + kStepEnvelopeBytes <= kMessageBytesMax) return {};
  return MakeError(ErrorCode::kResourceExhausted,
                   fmt::format("a key needs a message of {} bytes, and the limit is {}", step_bytes,
                               kMessageBytesMax));
}

// Locks the slots for kClientPause. Ends when the clients that waited have had their turn. The lock
// only saves work, so a failure to get it is no error.
Future<Reply> PauseClients(ShardCalls calls, GroupId group, SlotSet slots) {
  const MonotonicTime begun_at = calls.Now();
  ShardTransaction lock(calls, group, /*needs_room=*/false);
  ShardScopes scopes;
  scopes[group].slots = std::move(slots);
  const bool is_locked = (co_await lock.Lock(std::move(scopes), /*waits=*/true)).has_value();
  const Duration commit_time = calls.Now() - begun_at;
  if (is_locked) co_await calls.SleepUntil(calls.Now() + kClientPause);
  lock.Abort();
  co_return co_await calls.SleepUntil(calls.Now() + std::max(kBetweenPausesMin, 2 * commit_time));
}

// Each coroutine gives OK, or an error reply that says why the attempt ends.
// Threads: owned by the lane's executor.
class SlotMover {
 public:
  SlotMover(ShardCalls calls, SlotMove move, GroupReplica source)
      : calls_(std::move(calls)),
        move_(std::move(move)),
        source_(std::move(source)),
        transaction_(std::in_place, calls_, move_.to, /*needs_room=*/false),
        copy_(std::in_place, *calls_.env().ports.store, move_.from, move_.slots,
              // A small node allows only as much as for its clients.
              std::min(calls_.env().options.move_changes_bytes_max,
                       calls_.env().ports.memory->client_bytes_max())) {}

  Future<Reply> Run() {
    Reply reply = co_await CopyAndHandOver();
    source_.info->changed_rows.Store(nullptr);
    copy_.reset();
    transaction_->Abort();
    transaction_.reset();
    if (!reply.IsError()) reply = co_await CleanUp();
    source_.info->keys_moved = 0;
    if (!calls_.env().Cluster()->Wants(move_)) co_return Reply::Ok();
    co_return reply;
  }

 private:
  struct SentChunk {
    MonotonicTime at;
    Future<CallResult<Reply>> reply;
  };

  Future<Reply> CopyAndHandOver() {
    source_.info->changed_rows.Store(copy_->changes());
    // This step changes nothing. Once it is applied here, the applier reports every change.
    v1::ShardStep step = StepOf(transaction_->id());
    step.set_forget(true);
    SESHAT_CO_TRY(ToReply(co_await calls_.Step(move_.from, step)));
    SESHAT_CO_TRY(Checked(co_await calls_.CatchUp(move_.from)));
    const Result<AppliedState> applied = ReadSource();
    if (!applied) co_return Reply::Error(applied.error().message());
    if (applied->shard.last_move >= move_.id) co_return Reply::Ok();  // by an earlier attempt

    Log(fmt::format("copying slots {} to shard {}: {}", move_.slots.ToString(), move_.to.value(),
                    move_.reason));
    if (applied->HasForeignKeys()) SESHAT_CO_TRY(co_await PurgeSource());
    places_ = applied->places;
    slots_per_part_ = 1 + (kSlotCount - applied->shard.foreign.Count()) * kTombstonesPerStep /
                              (1 + applied->KeyCount());
    SESHAT_CO_TRY(co_await BeginImport());
    SESHAT_CO_TRY(co_await CopyUntilFewChanges());

    locked_at_ = calls_.Now();
    ShardScopes scopes;
    scopes[move_.from].slots = move_.slots;
    SESHAT_CO_TRY(Checked(co_await transaction_->Lock(scopes, /*waits=*/true)));
    SESHAT_CO_TRY(ToReply(co_await transaction_->Fetch()));
    SESHAT_CO_TRY(Checked(co_await calls_.CatchUp(move_.from)));
    // A cancellation is either visible now, or waits for this lock.
    const Result<AppliedState> locked = ReadSource();
    if (!locked) co_return Reply::Error(locked.error().message());
    if (locked->shard.canceled_move >= move_.id) co_return Reply::Error("the move is canceled");
    const UnixMillis locked_time = source_.group->CurrentStamp();
    SESHAT_CO_TRY(co_await CopyPass());
    SESHAT_CO_TRY(co_await AwaitTargetTime(locked_time));
    co_return Checked(co_await transaction_->Commit(HandOver(*locked)));
  }

  Future<Reply> BeginImport() {
    if (move_.IsPreloading()) {
      co_return co_await PreloadShard(calls_, move_, source_, transaction_->id(), places_, *copy_);
    }
    v1::ShardStep step = StepOf(transaction_->id());
    step.set_begin_import(move_.id);
    SESHAT_CO_TRY(Checked(co_await calls_.Step(move_.to, step, /*needs_room=*/true)));
    if (CanCompare()) co_return Reply::Ok();
    copy_->AssumeEmptyTarget();
    co_return co_await PurgeTarget();
  }

  // Below this level, the target cannot list its rows.
  bool CanCompare() const {
    return calls_.env().Cluster()->feature_level >= kFeatureLevelKeptReplies;
  }

  Future<Reply> CopyUntilFewChanges() {
    const auto& delays = calls_.env().ports.delays_hand_over;
    for (std::size_t passes = 1;; ++passes) {
      SESHAT_CO_TRY(co_await CopyPass());
      if (!copy_->IsSwept()) {
        passes = 0;
      } else if (delays && delays(move_.to)) {
        passes = 0;
        SESHAT_CO_TRY(Checked(co_await calls_.SleepUntil(calls_.Now() + kDelayedPassInterval)));
      } else if (chunks_ == 1 || passes == kPassesMax) {
        co_return Reply::Ok();
      }
    }
  }

  // A canceled move into the source leaves keys that never expire. The clock checks would count
  // their TTLs.
  Future<Reply> PurgeSource() {
    const TransactionId no_import;
    SESHAT_CO_TRY(Checked(co_await PurgeForeignKeys(calls_, move_.from, no_import, SlotSet())));
    const Status current = CheckIsCurrent();
    co_return current ? Reply::Ok() : Reply::Error(current.error().message());
  }

  // A target that gave these slots away recently has a tombstone for about each key in them. Its
  // clients wait while a step passes those, so each step covers only a part of the slots.
  Future<Reply> PurgeTarget() {
    Reply reply;
    for (SlotSet rest = move_.slots; !rest.empty();) {
      if (const Status current = CheckIsCurrent(); !current)
        co_return Reply::Error(current.error().message());
      const SlotSet part = rest.Highest(slots_per_part_);
      reply = Checked(co_await PurgeForeignKeys(calls_, move_.to, transaction_->id(), part));
      if (reply.IsError()) co_return reply;
      rest = rest.Without(part);
    }
    if (reply.integer != kForeignKeysRemain) co_return reply;
    // A canceled move has left them, and the import would count them as its own.
    co_return Checked(co_await PurgeForeignKeys(calls_, move_.to, transaction_->id(), SlotSet()));
  }

  // Scripts and scans pass over a key that is due but not yet deleted. It must be due in the target
  // too, or it would reappear.
  Future<Reply> AwaitTargetTime(UnixMillis time) {
    while (target_time_ < time && HasTtls()) {
      const std::int64_t behind_ms = time.value - target_time_.value;
      if (behind_ms > kClockWaitMsMax) {
        const Result<bool> has_due_keys = HasKeysDueAt(time);
        if (!has_due_keys) co_return Reply::Error(has_due_keys.error().message());
        if (!*has_due_keys) break;
        co_return Reply::Error(fmt::format(
            "the target's clock is {} ms behind, so expired keys would reappear", behind_ms));
      }
      const MonotonicTime until = calls_.Now() + std::chrono::milliseconds(behind_ms);
      SESHAT_CO_TRY(Checked(co_await calls_.SleepUntil(until)));
      SESHAT_CO_TRY(co_await CopyPass());  // empty, for its reply
    }
    co_return Reply::Ok();
  }

  bool HasTtls() const {
    return std::ranges::any_of(source_.info->databases, [](const auto& database) {
      return database.volatile_count > 0 || database.volatile_hash_count > 0;
    });
  }

  Result<bool> HasKeysDueAt(UnixMillis time) const {
    SESHAT_TRY_ASSIGN(const std::unique_ptr<StateView> view,
                      calls_.env().ports.store->View(move_.from));
    SESHAT_TRY_ASSIGN(const std::optional<UnixMillis> next,
                      NextExpiry(*view, {}, UnixMillis{time.value + 1}));
    return next && *next <= time;
  }

  Status BeginPass() {
    const std::uint64_t overflows = copy_->overflows();
    SESHAT_TRY(copy_->BeginPass(places_));
    if (copy_->overflows() == overflows) return {};
    // Clients must not wait under the lock for a sweep.
    if (locked_at_ != kNever || !CanCompare()) {
      return MakeError(ErrorCode::kUnavailable, "too many keys have changed");
    }
    Log(fmt::format("too many keys have changed to list them; comparing with shard {}",
                    move_.to.value()));
    return {};
  }

  Future<Reply> FetchListing(const SweepPosition& from) {
    if (!CanCompare()) co_return Reply::Error("the target's copy is out of date");
    const std::string page = std::to_string(from.page);
    const std::string bytes =
        std::to_string(kComparedChunksMax * calls_.env().options.move_chunk_bytes);
    // No client waits for this scan, so it may pass more tombstones than a step.
    const std::string slots = std::to_string(kComparedChunksMax * slots_per_part_);
    const std::array<std::string_view, 5> list = {kListForeign, from.root, page, bytes, slots};
    const Reply listing = Checked(co_await calls_.Request(move_.to, ForwardKind::kReads, list));
    SESHAT_CO_TRY(listing);
    const Status added = copy_->AddListing(listing.text);
    co_return added ? Reply::Ok() : Reply::Error(added.error().message());
  }

  // Without pauses, the passes behind fast clients would never become shorter.
  void PauseClientsIfBehind(MonotonicTime pass_begun_at) {
    if (locked_at_ != kNever || (pause_ && !pause_->is_ready()) || !copy_->IsFallingBehind())
      return;
    if (calls_.Now() - pass_begun_at < kShortPass && !copy_->changes()->IsHalfFull()) return;
    if (!pause_) Log("slowing the clients, which outrun the copy");
    pause_ = PauseClients(calls_, move_.from, move_.slots);
  }

  Future<Reply> CopyPass() {
    if (const Status begun = BeginPass(); !begun) co_return Reply::Error(begun.error().message());
    const MonotonicTime pass_begun_at = calls_.Now();
    for (chunks_ = 1;; ++chunks_) {
      PauseClientsIfBehind(pass_begun_at);
      if (const SweepPosition* from = copy_->WantedListing()) {
        SESHAT_CO_TRY(co_await FetchListing(*from));
      }
      // Changed rows are not throttled, because they have to overtake the clients.
      const bool is_throttled = copy_->IsSweeping();
      const MonotonicTime begun_at = calls_.Now();
      v1::ShardStep chunk = StepOf(transaction_->id());
      const Result<std::size_t> bytes = Fill(chunk);
      if (!bytes) co_return Reply::Error(bytes.error().message());
      // Chunks may overtake each other, and the reply to the last one must count all keys.
      const bool is_last = copy_->IsPassDone();
      if (chunk.import().roots().empty() && !is_last) {
        SESHAT_CO_TRY(Checked(co_await calls_.SleepUntil(begun_at)));  // lets other tasks run
        continue;
      }
      const bool yields = is_throttled && TargetHasClients();
      const std::size_t window = yields ? window_.size() : ChunkWindow::kSizeMax;
      SESHAT_CO_TRY(co_await AwaitChunks(is_last ? 0 : window - 1));
      if (yields && window_.pause() > Duration(0)) {
        SESHAT_CO_TRY(Checked(co_await calls_.SleepUntil(calls_.Now() + window_.pause())));
      }
      in_flight_.push_back({calls_.Now(), calls_.Step(move_.to, chunk, /*needs_room=*/true)});
      if (is_last) co_return co_await AwaitChunks(0);
      const std::size_t paced_bytes = is_throttled ? *bytes : 0;
      if (copy_->MustPrecedeNextChunk() || TimeToMove(calls_, paced_bytes) >= kSlowChunk) {
        SESHAT_CO_TRY(co_await AwaitChunks(0));
      }
      SESHAT_CO_TRY(Checked(co_await PaceMove(calls_, move_, source_, begun_at, paced_bytes)));
    }
  }

  // A new shard has none, and a slower sweep would only leave more changes to send.
  bool TargetHasClients() const {
    const std::shared_ptr<const ClusterState> cluster = calls_.env().Cluster();
    const ShardPlacement* const target = cluster->FindShard(move_.to);
    return target != nullptr && !target->slots.empty();
  }

  // Until no more than `count` are in flight.
  Future<Reply> AwaitChunks(std::size_t count) {
    while (in_flight_.size() > count) {
      const SentChunk oldest = std::move(in_flight_.front());
      in_flight_.pop_front();
      const Reply imported = Checked(co_await oldest.reply);
      window_.OnAcknowledged(calls_.Now() - oldest.at);
      SESHAT_CO_TRY(imported.IsError() ? imported : OnImported(imported));
    }
    co_return Reply::Ok();
  }

  Future<Reply> CleanUp() {
    SESHAT_CO_TRY(co_await Report(ShardChange::Kind::kHandOver));
    SESHAT_CO_TRY(Checked(co_await calls_.CatchUp(move_.from)));
    if (locked_at_ != kNever) {
      Log(fmt::format("handed {} keys over to shard {}; their slots were locked for {} ms",
                      source_.info->keys_moved.load(), move_.to.value(),
                      (calls_.Now() - locked_at_) / std::chrono::milliseconds(1)));
    }
    const Result<AppliedState> applied = ReadSource();
    if (!applied) co_return Reply::Error(applied.error().message());
    const ShardState& shard = applied->shard;
    if (shard.last_move < move_.id)
      co_return Reply::Error("the source does not know of the hand-over yet");
    // A shard without slots is about to end. Shard 1 never does.
    if (move_.from != kFirstDataGroup && shard.foreign.IsAll() && !shard.decisions.empty()) {
      co_return Reply::Error("other shards still need the source's decisions");
    }
    const TransactionId no_import;
    SESHAT_CO_TRY(Checked(co_await PurgeForeignKeys(calls_, move_.from, no_import, move_.slots)));
    co_return co_await Report(ShardChange::Kind::kFinishMove);
  }

  // An error if the step was refused, or the node is stopping.
  Reply Checked(Reply reply) const {
    if (reply.IsError()) return reply;
    if (!IsAccepted(reply)) return Reply::Error("a shard is busy, or another attempt has begun");
    return calls_.is_stopping() ? Reply::Error("this node is stopping") : std::move(reply);
  }
  template <typename T>
  Reply Checked(CallResult<T> result) const {
    return Checked(ToReply(std::move(result)));
  }

  Status CheckIsCurrent() const {
    if (!source_.group->IsLeader() || source_.info->hints.is_closed()) {
      return MakeError(ErrorCode::kUnavailable, "this node leads no more");
    }
    if (!calls_.env().Cluster()->Wants(move_))
      return MakeError(ErrorCode::kCancelled, "the move is canceled");
    return {};
  }

  // Returns its size.
  Result<std::size_t> Fill(v1::ShardStep& chunk) {
    const Environment& env = calls_.env();
    SESHAT_TRY(CheckIsCurrent());
    SESHAT_TRY(copy_->Fill(env.options.move_chunk_bytes, *chunk.mutable_import()));
    const std::size_t bytes = chunk.ByteSizeLong();
    SESHAT_TRY(CheckStepSize(bytes));
    return bytes;
  }

  // The target answers with its clock, and its number of keys in each database.
  Reply OnImported(const Reply& reply) {
    if (reply.items.size() != 1 + kDatabaseCount)
      return Reply::Error("the target's answer is malformed");
    target_time_ = UnixMillis{reply.items[0].integer};
    const std::int64_t ahead_ms = target_time_.value - source_.group->CurrentStamp().value;
    if (ahead_ms > kClockAheadMsMax && HasTtls()) {
      return Reply::Error(
          fmt::format("the target's clock is {} ms ahead, so keys would expire early; run "
                      "`seshat clock correct`",
                      ahead_ms));
    }
    hand_over_.clear_key_counts();
    std::uint64_t keys = 0;
    for (const Reply& count : std::span(reply.items).subspan(1)) {
      hand_over_.add_key_counts(static_cast<std::uint64_t>(count.integer));
      keys += static_cast<std::uint64_t>(count.integer);
    }
    source_.info->keys_moved = keys;
    return Reply::Ok();
  }

  // `source`: its state under the lock, which keeps SESHAT.EXPIRY out.
  v1::Decision HandOver(const AppliedState& source) {
    hand_over_.set_move(move_.id);
    hand_over_.set_slots(move_.slots.Encode());
    v1::Decision decision;
    for (const GroupId group : {move_.from, move_.to}) {
      v1::ShardWrite& write = *decision.add_writes();
      write.set_shard(group.value());
      hand_over_.set_takes(group == move_.to);
      *write.mutable_hand_over() = hand_over_;
      if (group == move_.to) write.set_holds_expiry(source.holds_expiry);
    }
    return decision;
  }

  Future<Reply> Report(ShardChange::Kind kind) const {
    return calls_.ProposeToSystem(EncodeShardChange({.kind = kind, .move = move_.id}));
  }
  Result<AppliedState> ReadSource() const {
    return ReadAppliedState(*calls_.env().ports.store, move_.from);
  }
  void Log(const std::string& text) const {
    calls_.env().LogOfShard(LogLevel::kInfo, move_.from, text);
  }

  const ShardCalls calls_;
  const SlotMove move_;
  const GroupReplica source_;
  std::optional<ShardTransaction> transaction_;
  std::optional<SlotCopy> copy_;
  DatabasePlaces places_;            // the source's, from before the import
  std::size_t slots_per_part_ = 1;   // that hold about kTombstonesPerStep keys
  std::deque<SentChunk> in_flight_;  // oldest first
  ChunkWindow window_;
  std::optional<Future<Reply>> pause_;  // the last one of PauseClients
  v1::HandOver hand_over_;
  std::size_t chunks_ = 0;  // of the last pass
  UnixMillis target_time_;  // when it applied the last chunk
  MonotonicTime locked_at_ = kNever;
};

}  // namespace

Future<Reply> AttemptMove(const ShardCalls& calls, const SlotMove& move,
                          const GroupReplica& source) {
  SlotMover mover(calls, move, source);
  co_return co_await mover.Run();
}

Future<Reply> AttemptCancel(ShardCalls calls, SlotMove move) {
  v1::ShardStep step;
  step.set_cancel_move(move.id);
  SESHAT_CO_TRY(ToReply(co_await calls.Step(move.from, step)));
  SESHAT_CO_TRY(ToReply(co_await calls.CatchUp(move.from)));
  const Result<AppliedState> applied = ReadAppliedState(*calls.env().ports.store, move.from);
  if (!applied) co_return Reply::Error(applied.error().message());
  const ShardState& shard = applied->shard;
  const bool may_hand_over = shard.canceled_move < move.id ||
                             std::ranges::any_of(
                                 shard.locks,
                                 [&](const SlotLock& lock) {
                                   return lock.holder.home == move.to && lock.holder.term == Term();
                                 });
  if (may_hand_over) co_return Reply::Ok();
  ShardChange report{.kind = ShardChange::Kind::kHandOver, .move = move.id};
  if (shard.last_move < move.id) report.kind = ShardChange::Kind::kDropMove;
  co_return co_await calls.ProposeToSystem(EncodeShardChange(report));
}

Future<Reply> PurgeForeignKeys(ShardCalls calls, GroupId group, TransactionId id, SlotSet slots) {
  Reply reply = Reply::Bulk("");
  if (id == TransactionId()) {
    const Result<std::string> cursor = FindPurgeCursor(*calls.env().ports.store, group, slots);
    reply = cursor ? Reply::Bulk(*cursor) : Reply::Error(cursor.error().message());
  }
  v1::ShardStep step = StepOf(id);
  step.set_purge_slots(slots.Encode());
  // Each step removes some keys, and answers where the next one goes on.
  while (reply.type == Reply::Type::kBulkString) {
    step.set_purge(reply.text);
    reply = ToReply(co_await calls.Step(group, step));
  }
  co_return reply;
}

}  // namespace seshat
