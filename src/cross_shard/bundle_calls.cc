#include "bundle_calls.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "seshat/cluster/clock_skew.h"
#include "seshat/cross_shard/shard_transaction.h"
#include "seshat/resp/outcome_replies.h"

namespace seshat {
namespace {

// Between the attempts of a run that a lock has overtaken. It doubles.
constexpr Duration kLockPauseMin = std::chrono::microseconds(500);
constexpr Duration kLockPauseMax = std::chrono::milliseconds(50);

Future<CallResult<Reply>> RepeatRun(ShardCalls calls, GroupId shard, v1::ShardStep step) {
  const MonotonicTime until = calls.Now() + calls.env().options.request_timeout;
  for (Duration pause = kLockPauseMin;; pause = std::min(2 * pause, kLockPauseMax)) {
    CallResult<Reply> reply = co_await Persist(calls, shard, step);
    if (reply && *reply == Reply::Integer(2)) continue;
    if (!reply || IsAccepted(*reply)) co_return reply;
    if (calls.Now() >= until) co_return CallUnavailable("a transaction keeps its slots locked");
    co_await calls.SleepUntil(calls.Now() + pause);
  }
}

}  // namespace

bool ClocksAgree(std::span<const UnixMillis> times, Duration elapsed) {
  const auto [behind, ahead] = std::ranges::minmax(times);
  return ahead.value - behind.value <= kClockSkewMsMax + (elapsed / std::chrono::milliseconds(1));
}

Future<CallResult<Reply>> Persist(ShardCalls calls, GroupId shard, v1::ShardStep step) {
  for (bool may_be_applied = false;; may_be_applied = true) {
    const MonotonicTime deadline = calls.Now() + calls.env().options.request_timeout;
    CallResult<Reply> reply = co_await calls.Step(shard, step);
    if (reply) co_return reply;
    CallFailure& failure = reply.error();
    const bool is_unknown = failure.kind == CallFailure::Kind::kOutcomeUnknown;
    if (is_unknown && calls.Now() >= deadline && !calls.is_stopping()) continue;
    if (may_be_applied && !is_unknown) {
      failure = {CallFailure::Kind::kOutcomeUnknown, OutcomeUnknown(ReasonOf(failure.reply))};
    }
    co_return reply;
  }
}

std::optional<std::vector<BundleOrder>> ToOrders(const Reply& reply) {
  v1::OpenOrders list;
  if (!list.ParseFromString(reply.text)) return std::nullopt;
  std::vector<BundleOrder> orders;
  orders.reserve(static_cast<std::size_t>(list.orders_size()));
  for (const v1::BundleOrder& order : list.orders()) orders.push_back(FromProto(order));
  return orders;
}

Future<CallResult<Reply>> RunOrders(ShardCalls calls, const TransactionId& bundle, GroupId shard,
                                    std::span<const BundleOrder> orders) {
  v1::ShardStep step = StepOf(bundle);
  step.set_run(true);
  AddOrders(step, orders, shard);
  return RepeatRun(std::move(calls), shard, std::move(step));
}

Future<CallResult<Reply>> DropPart(const ShardCalls& calls, const TransactionId& bundle,
                                   GroupId shard) {
  v1::ShardStep step = StepOf(bundle);
  step.set_drop(true);
  return calls.Step(shard, step);
}

Future<bool> FinishBundle(ShardCalls calls, TransactionId bundle, GroupId shard) {
  v1::ShardStep resolve = StepOf(bundle);
  resolve.set_resolve(true);
  const CallResult<Reply> reply = co_await calls.Step(kFirstDataGroup, resolve);
  const std::optional<std::vector<BundleOrder>> orders = reply ? ToOrders(*reply) : std::nullopt;
  if (!orders) co_return false;
  // Without an open order, the bundle is aborted, or all the shards that it names have run it.
  const std::vector<GroupId> named =
      orders->empty() ? std::vector<GroupId>() : orders->back().shards;
  std::vector<std::pair<GroupId, Future<CallResult<Reply>>>> steps;
  if (!std::ranges::contains(named, shard))
    steps.emplace_back(shard, DropPart(calls, bundle, shard));
  for (const GroupId each : named) {
    // Shard 1 has the order, so it is the one to see it through.
    if (each == shard || shard == kFirstDataGroup) {
      steps.emplace_back(each, RunOrders(calls, bundle, each, *orders));
    }
  }
  bool is_done = true;
  for (const auto& step : steps) {
    const CallResult<Reply> done = co_await step.second;
    // A shard that has ended had run its parts before: parked slots do not move.
    is_done = is_done && (done || calls.table()->state().HasEnded(step.first));
  }
  if (!is_done || shard != kFirstDataGroup || orders->empty()) co_return is_done;
  v1::ShardStep close;
  close.set_close(true);
  *close.add_closed() = ToProto(bundle);
  const CallResult<Reply> closed = co_await calls.Step(kFirstDataGroup, close);
  co_return closed.has_value();
}

}  // namespace seshat
