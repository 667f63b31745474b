#include "seshat/cross_shard/bundle.h"

#include <algorithm>
#include <utility>

#include "bundle_calls.h"
#include "seshat/base/wire_format.h"
#include "seshat/cross_shard/shard_transaction.h"
#include "seshat/resp/outcome_replies.h"

namespace seshat {
namespace {

// It takes two numbers of the lane: see bundle_steps.h.
TransactionId NewBundleId(const ShardCalls& calls) {
  const CommandOrigin origin = calls.lane().NextOrigin();
  calls.lane().NextOrigin();
  return {calls.env().options.node, origin.session, origin.number, kFirstDataGroup};
}

}  // namespace

Bundle::Bundle(ShardCalls calls, std::vector<BundledUnit> units)
    : calls_(std::move(calls)), id_(NewBundleId(calls_)), units_(std::move(units)) {
  for (std::uint32_t i = 0; i < units_.size(); ++i) {
    const std::vector<Unit::Share>& shares = units_[i].unit->shares();
    units_[i].replies.resize(shares.size());
    units_[i].missing_replies = shares.size();
    for (std::size_t share = 0; share < shares.size(); ++share) {
      Part& part = parts_[shares[share].shard];
      AppendVarint(part.units, i);
      AppendWithLength(part.units, shares[share].pieces);
      part.grows = part.grows || shares[share].grows;
      part.shares.emplace_back(i, share);
    }
  }
}

Bundle::~Bundle() {
  calls_.lane().Release(id_.number);
  calls_.lane().Release(id_.number + 1);
}

Future<std::map<GroupId, CallFailure>> Bundle::Park(MonotonicTime until, Bundle* previous) {
  const MonotonicTime begun_at = calls_.Now();
  const CallTimeout timeout(calls_, until);
  std::map<GroupId, Future<CallResult<Reply>>> parks;
  for (auto& [shard, part] : parts_) {
    v1::ShardStep step = StepOf(id_);
    step.set_park(std::move(part.units));
    if (previous != nullptr) AddOrders(step, previous->open_orders_, shard);
    parks.emplace(shard, timeout.Watch(calls_.Step(shard, step, part.grows)));
  }
  std::map<GroupId, CallFailure> failures;
  for (const auto& park : parks) {
    const CallResult<Reply> reply = co_await park.second;
    const auto part = parts_.find(park.first);
    if (v1::ParkReply parked; reply && IsAccepted(*reply) && parked.ParseFromString(reply->text)) {
      if (previous != nullptr && parked.has_run()) previous->parts_.erase(park.first);
      TakeParkReply(parked, part->second);
      continue;
    }
    // If the part is parked after all, ShardUpkeep drops it.
    if (!reply) failures.emplace(park.first, reply.error());
    for (const auto& [unit, share] : part->second.shares) End(units_[unit], {.is_refused = true});
    parts_.erase(part);
  }
  if (times_.empty()) co_return failures;
  // All commands get one time. The coordinator can tell which of them do not depend on it.
  order_.time = std::ranges::max(times_);
  if (const auto home = calls_.routing().router.FindReplica(kFirstDataGroup).group) {
    times_.push_back(home->CurrentStamp());
  }
  if (!ClocksAgree(times_, calls_.Now() - begun_at)) EndAll({.is_refused = true});
  co_return failures;
}

void Bundle::TakeParkReply(const v1::ParkReply& parked, const Part& part) {
  if (!times_.empty() && parked.clock_correction() != clock_correction_) {
    EndAll({.is_refused = true});
  }
  clock_correction_ = parked.clock_correction();
  times_.push_back({parked.time_ms()});
  for (const auto& [unit, share] : part.shares) {
    if (!std::ranges::binary_search(parked.refused(), unit)) continue;
    End(units_[unit],
        {.is_refused = true, .is_contended = std::ranges::binary_search(parked.contended(), unit)});
  }
  for (const v1::ParkReply::Room& room : parked.rooms()) {
    BundledUnit& unit = units_[std::min<std::size_t>(room.unit(), units_.size() - 1)];
    if (room.bytes() > unit.room) End(unit, {.is_refused = true});
    unit.room -= std::min<std::size_t>(unit.room, room.bytes());
  }
}

Future<bool> Bundle::Order(std::vector<TransactionId> closed) {
  for (std::uint32_t i = 0; i < units_.size(); ++i) {
    if (!units_[i].done) order_.left_out.push_back(i);
  }
  if (order_.left_out.size() == units_.size()) {
    DropParts();
    co_return false;
  }
  for (const auto& [shard, part] : parts_) order_.shards.push_back(shard);
  v1::ShardStep step = StepOf(id_);
  *step.mutable_order() = ToProto(order_);
  step.set_clock_correction(clock_correction_);
  for (const BundledUnit& unit : units_) {
    const std::optional<std::uint64_t> seen = unit.unit->text_changes();
    if (seen && (!step.has_text_changes() || *seen < step.text_changes()))
      step.set_text_changes(*seen);
  }
  for (const TransactionId& id : closed) *step.add_closed() = ToProto(id);
  const CallResult<Reply> reply = co_await Persist(calls_, kFirstDataGroup, std::move(step));
  const bool is_ordered = reply && IsAccepted(*reply);
  std::optional<std::vector<BundleOrder>> orders = is_ordered ? ToOrders(*reply) : std::nullopt;
  if (orders) {
    open_orders_ = *std::move(orders);
    is_ordered_ = true;
    // Their keys stay parked, so nobody can tell that they have yet to run.
    for (BundledUnit& unit : units_) {
      if (!unit.awaits_run) End(unit, {});
    }
  } else if (is_ordered || (!reply && reply.error().kind == CallFailure::Kind::kOutcomeUnknown)) {
    EndAll({.error = OutcomeUnknown(reply ? "the order does not decode"
                                          : ReasonOf(reply.error().reply))});
    parts_.clear();  // ShardUpkeep finds out
  } else {
    // Most likely a batch has struck it.
    EndAll(reply ? UnitOutcome{.is_refused = true, .is_contended = true}
                 : UnitOutcome{.error = reply.error().reply});
    DropParts();
  }
  co_return reply.has_value();
}

bool Bundle::may_run_later() const {
  return is_ordered_ &&
         std::ranges::all_of(units_, [](const BundledUnit& unit) { return !unit.done; });
}

Future<bool> Bundle::Run() {
  std::vector<Future<bool>> runs;
  runs.reserve(parts_.size());
  for (const auto& [shard, part] : parts_) runs.push_back(RunPart(shard));
  bool have_all_run = is_ordered_;
  for (const Future<bool>& run : runs) have_all_run &= co_await run;
  co_return have_all_run;
}

Future<bool> Bundle::RunPart(GroupId shard) {
  const auto shares = parts_.at(shard).shares;  // the next bundle's Park may remove the part
  const CallResult<Reply> reply = co_await RunOrders(calls_, id_, shard, open_orders_);
  std::string_view rest = reply ? std::string_view(reply->text) : "";
  for (const auto& [index, share] : shares) {
    if (std::ranges::binary_search(order_.left_out, index)) continue;
    BundledUnit& unit = units_[index];
    const std::string_view from = rest;
    std::size_t missing = unit.unit->shares()[share].piece_count;
    for (std::string_view kept; missing > 0 && TakeWithLength(rest, kept);) --missing;
    if (missing > 0) {
      End(unit, {.error = OutcomeUnknown(reply ? "the reply is no longer kept"
                                               : ReasonOf(reply.error().reply))});
    } else if (unit.done) {
      unit.replies[share] = from.substr(0, from.size() - rest.size());
      if (--unit.missing_replies == 0) End(unit, {.replies = std::move(unit.replies)});
    }
  }
  co_return reply.has_value();
}

void Bundle::End(BundledUnit& unit, UnitOutcome outcome) {
  if (unit.done) std::exchange(unit.done, nullptr)(std::move(outcome));
}

void Bundle::EndAll(const UnitOutcome& outcome) {
  for (BundledUnit& unit : units_) End(unit, outcome);
}

void Bundle::DropParts() {
  for (const auto& [shard, part] : std::exchange(parts_, {})) DropPart(calls_, id_, shard);
}

}  // namespace seshat
