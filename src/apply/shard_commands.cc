// A shard's side of transactions across shards: the steps in its log. What each takes and answers:
// proto/seshat/v1/shard.proto. Source: docs/design.md#shards.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "bundles/bundle_steps.h"
#include "clock_steps.h"
#include "command_runs.h"
#include "replies/sessions.h"
#include "seshat/apply/slot_copy.h"
#include "seshat/keyspace/garbage.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/shard_state.h"
#include "shard_writes.h"
#include "slot_import.h"
#include "waiting/waiting_clients.h"

namespace seshat {
namespace {

// Locks and decisions together. They are written with every batch.
constexpr std::size_t kOpenTransactionsMax = 1024;

Reply AddLock(Transaction& txn, const v1::ShardStep& step) {
  ShardState& shard = txn.rows().applied().shard;
  const std::optional<SlotLock> lock = FromProto(step.lock());
  RequireSound(lock && shard.LockOf(lock->holder) == nullptr);
  // A lock overtakes only the parts that are not ordered yet.
  if (RunParts(txn, step) != RunEnd::kComplete) return Accepted(false);
  if (shard.locks.size() + shard.decisions.size() >= kOpenTransactionsMax) return Accepted(false);
  shard.locks.push_back(*lock);
  return Reply::Integer(shard.Holds(lock->holder) ? 1 : 2);
}

Reply ExtendLock(ShardState& shard, const v1::SlotLock& message) {
  const std::optional<SlotLock> more = FromProto(message);
  RequireSound(more.has_value());
  const auto own = std::ranges::find(shard.locks, more->holder, &SlotLock::holder);
  // Younger locks that wait for this one anyway may wait for more of it.
  for (auto other = shard.locks.begin(); own != shard.locks.end() && other != shard.locks.end();
       ++other) {
    if (other == own || (other > own && other->scope.Overlaps(own->scope))) continue;
    if (other->scope.Overlaps(more->scope)) return Accepted(false);
  }
  if (own == shard.locks.end()) return Accepted(false);
  if (!more->overtakes && shard.HasParkedKeysIn(more->scope.slots)) return Accepted(false);
  own->scope.Add(more->scope);
  own->overtakes = own->overtakes && more->overtakes;
  return Accepted(true);
}

// `applied`: the transaction's write to this shard, if it has one.
void Unlock(Keyspace& rows, const TransactionId& id, const v1::ShardWrite& applied = {}) {
  ShardState& shard = rows.applied().shard;
  std::erase_if(shard.locks, [&](const SlotLock& lock) { return lock.holder == id; });
  if (shard.importing == id) shard.importing = {};
  EndStaging(rows, id, applied);
  ResumeWaiting(rows);
}

Reply ForgetDecision(Keyspace& rows, const TransactionId& id) {
  if (std::erase(rows.applied().shard.decisions, id) > 0) {
    rows.Edit(rows.Find(DecisionRowKey(id))).clear();
  }
  return Accepted(true);
}

// At the home: from now on neither this batch nor an earlier one can be decided. False: that was
// so before.
bool RaiseFence(Keyspace& rows, const TransactionId& batch) {
  RequireSound(batch.term <= rows.applied().term);
  std::string position;
  AppendBigEndian64(position, batch.term.value());
  AppendBigEndian64(position, batch.number);
  Row& fence = rows.Find(kFenceRowKey);
  if (position <= fence.bytes.view()) return false;
  rows.Edit(fence) = std::move(position);
  return true;
}

bool MayDecide(Keyspace& rows, const TransactionId& id, const v1::Decision& decision) {
  const ShardState& shard = rows.applied().shard;
  if (id.term == Term()) return shard.Holds(id) || shard.importing == id;
  // A bundle that was ordered since then may have run in a shard that the batch has not locked.
  const bool is_overtaken =
      decision.has_order_count() && decision.order_count() != shard.order_count;
  // An earlier coordinator may have decided a copy of a command since this one looked.
  return RaiseFence(rows, id) && !is_overtaken &&
         std::ranges::none_of(decision.replies(), [&](const v1::KeptReply& kept) {
           return KeptReplies(rows, kept.session()).Find(kept.number()).has_value();
         });
}

Reply Decide(Transaction& txn, const TransactionId& id, v1::Decision& decision) {
  for (const v1::ShardWrite& write : decision.writes()) CheckWrite(write);
  for (const v1::TransactionId& bundle : decision.struck())
    RequireSound(IsBundle(FromProto(bundle)));
  Keyspace& rows = txn.rows();
  if (!MayDecide(rows, id, decision)) return Accepted(false);
  v1::ShardWrite own;
  v1::Decision for_others;
  for (v1::ShardWrite& write : *decision.mutable_writes()) {
    (GroupId(write.shard()) == id.home ? own : *for_others.add_writes()) = std::move(write);
  }
  Unlock(rows, id, own);
  if (decision.session() != 0) {
    KeptReplies replies(rows, decision.session());
    if (std::optional<Reply> kept = replies.Find(decision.number())) return Reply::Array({*kept});
    replies.Keep({decision.session(), decision.number(), decision.number()}, decision.reply());
  }
  for (const v1::KeptReply& kept : decision.replies()) {
    KeptReplies(rows, kept.session())
        .Keep({.session = kept.session(),
               .number = kept.number(),
               .answered_below = kept.answered_below(),
               .follows = kept.follows()},
              kept.reply());
  }
  for (const v1::TransactionId& earlier : decision.delivered()) {
    ForgetDecision(rows, FromProto(earlier));
  }
  for (const v1::TransactionId& bundle : decision.struck())
    DecideBundle(txn, FromProto(bundle), {});
  if (!own.flushed().empty()) rows.NoteFlush();
  ApplyWrite(txn, own);
  if (!for_others.writes().empty()) {
    rows.applied().shard.decisions.push_back(id);
    rows.Edit(rows.Find(DecisionRowKey(id))) = for_others.SerializeAsString();
  }
  return Accepted(true);
}

Reply FinishTransaction(Transaction& txn, const TransactionId& id, const v1::ShardWrite& write) {
  CheckWrite(write);
  std::vector<KeyChange>& changes = txn.rows().events().changes;
  const std::size_t first_change = changes.size();
  if (txn.rows().applied().shard.Holds(id)) ApplyWrite(txn, write);
  for (KeyChange& change : std::span(changes).subspan(first_change)) {
    change.is_repeated = change.is_flush;
  }
  Unlock(txn.rows(), id, write);
  return Accepted(true);
}

Reply AbortTransaction(Keyspace& rows, const TransactionId& id) {
  if (std::ranges::count(rows.applied().shard.decisions, id) > 0) return Accepted(false);
  if (id.term != Term()) RaiseFence(rows, id);
  Unlock(rows, id);
  return Accepted(true);
}

Reply FenceMove(Keyspace& rows, std::uint64_t move) {
  if (!rows.AtLevel(kFeatureLevelResilient)) return Accepted(false);
  ShardState& shard = rows.applied().shard;
  shard.canceled_move = std::max(shard.canceled_move, move);
  return Accepted(true);
}

Reply RunGarbageStep(Keyspace& rows) {
  if (rows.applied().garbage.empty()) return Accepted(false);
  CollectGarbage(rows);
  return Accepted(true);
}

Reply RunShardStep(Transaction& txn, Arguments args) {
  auto step = Parsed<v1::ShardStep>(args[1]);
  const TransactionId id = FromProto(step.id());
  Keyspace& rows = txn.rows();
  if (step.has_cancel_move()) return FenceMove(rows, step.cancel_move());
  if (step.has_correct_clock()) return CorrectShardClock(rows, step.correct_clock());
  if (step.has_shift_clock()) return ContinueClockShift(rows);
  if (step.has_collect_garbage()) return RunGarbageStep(rows);
  CloseOrders(rows.applied().shard, step);
  if (step.has_close()) return Accepted(true);
  RequireSound(id != kClockShiftId && (id != TransactionId() || step.has_purge()));
  if (step.has_lock()) return AddLock(txn, step);
  if (step.has_park()) return ParkPart(txn, id, step);
  if (step.has_order() || step.has_resolve()) return DecideBundle(txn, id, step);
  if (step.has_run()) return RunPartsAndReply(txn, id, step);
  if (step.has_drop()) {
    DropPart(rows, id);
    return Accepted(true);
  }
  if (step.has_extend()) return ExtendLock(rows.applied().shard, step.extend());
  if (step.has_decide()) return Decide(txn, id, *step.mutable_decide());
  if (step.has_finish()) return FinishTransaction(txn, id, step.finish());
  if (step.has_abort()) return AbortTransaction(rows, id);
  if (step.has_forget()) return ForgetDecision(rows, id);
  if (step.has_stage()) return StagePages(txn, id, step.stage());
  if (step.has_begin_import()) return BeginImport(rows.applied().shard, id, step.begin_import());
  if (step.has_import()) return Import(txn, id, step.import());
  const std::optional<SlotSet> slots = SlotSet::Decode(step.purge_slots());
  RequireSound(step.has_purge() && slots);
  return Purge(rows, id, step.purge(), *slots);
}

// The state machine takes the view, because it decides where batches end.
Reply PinView(Transaction& /*txn*/, Arguments /*args*/) {
  return Reply::Ok();
}

}  // namespace

std::span<const CommandSpec> ShardCommands() {
  static constexpr CommandSpec kCommands[] = {
      {kShardStep, 2, CommandFlag::kBetweenNodes | CommandFlag::kWrite, {}, {}, RunShardStep},
      {.full_name = kPinView,
       .arity = 2,
       .flags = CommandFlag::kBetweenNodes | CommandFlag::kWrite,
       .run = PinView,
       .level = kFeatureLevelKeptReplies},
  };
  return kCommands;
}

}  // namespace seshat
