#include "cross_shard/slot_mover.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "cross_shard/shard_transaction.h"
#include "seshat/apply/slot_copy.h"
#include "seshat/base/size_limits.h"
#include "seshat/cluster/shard_changes.h"

namespace seshat {
namespace {

// Clients may write faster than it copies. Then they have to wait for the rest.
constexpr std::size_t kPassesMax = 16;
// Lifetimes become shorter by as much as the target's clock is ahead.
constexpr std::int64_t kClockAheadMsMax = 500;
// What a log entry and its message add to a step, at most.
constexpr std::size_t kStepEnvelopeBytes = std::size_t{64} << 10;

// A step is one log entry, and an entry that a replica does not accept stops the shard.
Status CheckStepSize(const ServiceContext& context, std::size_t step_bytes) {
  const bool is_upgraded = context.ports.cluster->Get()->feature_level >= kFeatureLevelBounded;
  const std::size_t message_bytes_max =
      is_upgraded ? kMessageBytesMax
                  : PeerPayloadBytesMax(
                        std::max(context.options.request_bytes_max, kDefaultRequestBytesMax));
  if (step_bytes + kStepEnvelopeBytes <= message_bytes_max) return {};
  return MakeError(
      ErrorCode::kResourceExhausted,
      fmt::format("a key needs a message of {} bytes, and the limit is {}{}", step_bytes,
                  message_bytes_max, is_upgraded ? "" : " below feature level 3"));
}

// Its methods are its steps, in their order.
// Threads: owned by the lane's executor.
class SlotMover : public std::enable_shared_from_this<SlotMover> {
 public:
  SlotMover(const ShardCalls& calls, const SlotMove& move, const GroupReplica& source,
            const ProposeToSystem& propose, ShardCalls::Done done)
      : calls_(calls),
        move_(move),
        source_(source),
        propose_(propose),
        done_(std::move(done)),
        transaction_(std::make_shared<ShardTransaction>(calls, move.to, false)),
        copy_(std::in_place, *calls.context().ports.store, move.from, move.slots) {}

  void Start() {
    source_.info->changed_rows.store(copy_->changes());
    // It changes nothing. Once it is applied here, the applier tells of every change.
    v1::ShardStep step = StepOf(transaction_->id());
    step.set_forget(true);
    calls_.Step(move_.from, step, false, ThenCatchUp(&SlotMover::BeginImport));
  }

 private:
  using Step = void (SlotMover::*)();

  ShardCalls::Done Then(Step next) {
    return [self = shared_from_this(), next](Reply reply) {
      if (reply.IsError()) return self->End(std::move(reply));
      if (!IsAccepted(reply)) return self->Fail("a shard is busy, or another attempt has begun");
      if (self->calls_.is_stopping()) return self->Fail("this node is stopping");
      self->reply_ = std::move(reply);
      ((*self).*next)();
    };
  }

  ShardCalls::Done ThenCatchUp(Step next) {
    return [self = shared_from_this(), then = Then(next)](Reply reply) mutable {
      if (reply.IsError()) return then(std::move(reply));
      self->calls_.CatchUp(self->move_.from, std::move(then));
    };
  }

  Result<AppliedState> ReadSource() const {
    return ReadAppliedState(*calls_.context().ports.store, move_.from);
  }

  void BeginImport() {
    const Result<AppliedState> applied = ReadSource();
    if (!applied) return Fail(applied.error().message());
    if (applied->shard.last_move >= move_.id) return ReportHandOver();
    places_ = applied->places;
    Log(fmt::format("copying slots {} to shard {}: {}", move_.slots.ToString(), move_.to.value(),
                    move_.reason));
    v1::ShardStep step = StepOf(transaction_->id());
    step.set_begin_import(move_.id);
    calls_.Step(move_.to, step, true, Then(&SlotMover::RemoveEarlierCopies));
  }

  void RemoveEarlierCopies() {
    PurgeForeignKeys(calls_, move_.to, transaction_->id(), Then(&SlotMover::BeginPass));
  }

  void BeginPass() {
    ++passes_;
    chunks_ = 0;
    if (const Status begun = copy_->BeginPass(places_); !begun)
      return Fail(begun.error().message());
    SendChunk();
  }

  void SendChunk() {
    const ServiceContext& context = calls_.context();
    if (!source_.group->IsLeader() || source_.info->hints.is_closed())
      return Fail("this node leads no more");
    if (const auto& refusal = context.ports.write_refusal;
        refusal && context.router.LeaderOf(move_.to) == context.options.node) {
      if (const std::optional<std::string> why = refusal()) return Fail(*why);
    }
    v1::ShardStep step = StepOf(transaction_->id());
    const Status filled = copy_->Fill(context.options.move_chunk_bytes, *step.mutable_import());
    if (!filled) return Fail(filled.error().message());
    ++chunks_;
    const std::uint64_t bytes = step.ByteSizeLong();
    if (const Status fits = CheckStepSize(context, bytes); !fits)
      return Fail(fits.error().message());
    const std::uint64_t rate = context.options.move_bytes_per_second_max;
    next_chunk_at_ =
        calls_.Now() + std::chrono::microseconds(rate == 0 ? 0 : bytes * 1'000'000 / rate);
    calls_.Step(move_.to, step, true, Then(&SlotMover::OnImported));
  }

  void OnImported() {
    if (reply_.items.size() != 1 + kDatabaseCount) return Fail("the target's answer is malformed");
    const std::int64_t ahead_ms = reply_.items[0].integer - source_.group->CurrentStamp().value;
    if (ahead_ms > kClockAheadMsMax && HasLifetimes()) {
      return Fail(
          fmt::format("the target's clock is {} ms ahead, so keys would expire early; the "
                      "clocks of shards come closer by 1% of the time that passes",
                      ahead_ms));
    }
    hand_over_.clear_key_counts();
    std::uint64_t keys = 0;
    for (const Reply& count : std::span(reply_.items).subspan(1)) {
      hand_over_.add_key_counts(static_cast<std::uint64_t>(count.integer));
      keys += static_cast<std::uint64_t>(count.integer);
    }
    source_.info->keys_moved = keys;
    if (locked_at_ != kNever) return copy_->IsPassDone() ? HandOver() : SendChunk();
    if (copy_->IsPassDone()) return chunks_ == 1 || passes_ == kPassesMax ? Lock() : BeginPass();
    // Only the first pass is slowed down. The others have to overtake the clients.
    calls_.lane().PushAt(passes_ == 1 ? next_chunk_at_ : calls_.Now(),
                         [then = Then(&SlotMover::SendChunk)]() mutable { then(Reply::Ok()); });
  }

  bool HasLifetimes() const {
    return std::ranges::any_of(source_.info->databases,
                               [](const auto& database) { return database.volatile_count > 0; });
  }

  void Lock() {
    locked_at_ = calls_.Now();
    transaction_->Lock({{move_.from, {.slots = move_.slots}}}, true, Then(&SlotMover::CheckSlots));
  }

  void CheckSlots() { transaction_->Fetch({}, ThenCatchUp(&SlotMover::BeginPass)); }

  void HandOver() {
    hand_over_.set_move(move_.id);
    hand_over_.set_slots(move_.slots.Encode());
    v1::Decision decision;
    for (const GroupId group : {move_.from, move_.to}) {
      v1::ShardWrite& write = *decision.add_writes();
      write.set_shard(group.value());
      hand_over_.set_takes(group == move_.to);
      *write.mutable_hand_over() = hand_over_;
    }
    transaction_->Commit(std::move(decision), Then(&SlotMover::ReportHandOver));
  }

  void ReportHandOver() {
    EndCopy();
    Report(ShardChange::Kind::kHandOver, ThenCatchUp(&SlotMover::RemoveKeys));
  }

  void RemoveKeys() {
    if (locked_at_ != kNever) {
      Log(fmt::format("handed {} keys over to shard {}; their slots were locked for {} ms",
                      source_.info->keys_moved.load(), move_.to.value(),
                      (calls_.Now() - locked_at_) / std::chrono::milliseconds(1)));
    }
    const Result<AppliedState> applied = ReadSource();
    if (!applied) return Fail(applied.error().message());
    const ShardState& shard = applied->shard;
    if (shard.last_move < move_.id) return Fail("the source does not know of the hand-over yet");
    // A shard without slots is about to end. Shard 1 never does.
    if (move_.from != kFirstDataGroup && shard.foreign.IsAll() && !shard.decisions.empty()) {
      return Fail("other shards still need the source's decisions");
    }
    PurgeForeignKeys(calls_, move_.from, {}, Then(&SlotMover::ReportEnd));
  }

  void ReportEnd() {
    Report(ShardChange::Kind::kFinishMove,
           [self = shared_from_this()](Reply reply) { self->End(std::move(reply)); });
  }

  void Report(ShardChange::Kind kind, ShardCalls::Done done) {
    propose_(EncodeShardChange({.kind = kind, .move = move_.id}),
             [calls = calls_, done = std::move(done)](const Result<Reply>& reply) mutable {
               calls.lane().Push([reply, done = std::move(done)]() mutable {
                 done(reply ? *reply : Reply::Error(reply.error().message()));
               });
             });
  }

  void Log(const std::string& text) const {
    calls_.context().LogOfShard(LogLevel::kInfo, move_.from, text);
  }
  void Fail(const std::string& why) { End(Reply::Error(why)); }

  void EndCopy() {
    source_.info->changed_rows.store(nullptr);
    copy_.reset();
    if (transaction_ != nullptr) std::exchange(transaction_, nullptr)->Abort();
  }

  void End(Reply reply) {
    EndCopy();
    source_.info->keys_moved = 0;
    done_(std::move(reply));
  }

  const ShardCalls calls_;
  const SlotMove move_;
  const GroupReplica source_;
  const ProposeToSystem propose_;
  ShardCalls::Done done_;
  std::shared_ptr<ShardTransaction> transaction_;
  std::optional<SlotCopy> copy_;
  DatabasePlaces places_;
  Reply reply_;  // to the step before
  v1::HandOver hand_over_;
  std::size_t passes_ = 0;
  std::size_t chunks_ = 0;  // of this pass
  MonotonicTime next_chunk_at_;
  MonotonicTime locked_at_ = kNever;
};

}  // namespace

void AttemptMove(const ShardCalls& calls, const SlotMove& move, const GroupReplica& source,
                 const ProposeToSystem& propose, ShardCalls::Done done) {
  std::make_shared<SlotMover>(calls, move, source, propose, std::move(done))->Start();
}

void PurgeForeignKeys(const ShardCalls& calls, GroupId group, const TransactionId& id,
                      ShardCalls::Done done, const std::string& from) {
  v1::ShardStep step = StepOf(id);
  step.set_purge(from);
  calls.Step(group, step, false, [calls, group, id, done = std::move(done)](Reply reply) mutable {
    if (reply.type != Reply::Type::kBulkString) return done(std::move(reply));
    PurgeForeignKeys(calls, group, id, std::move(done), reply.text);
  });
}

}  // namespace seshat
