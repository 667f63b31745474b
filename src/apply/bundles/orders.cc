#include <algorithm>
#include <vector>

#include "bundles/bundle_steps.h"
#include "replies/kept_reply.h"
#include "replies/sessions.h"
#include "seshat/resp/outcome_replies.h"
#include "shard_writes.h"

namespace seshat {
namespace {

// They are written with every batch. Only those of a shard that is down stay open for long.
constexpr std::size_t kOpenOrdersMax = 1024;

// Well within the time for which a session keeps the decision.
constexpr std::int64_t kOrderAgeMsMax = kNodeIdleMsMax / 2;

// For a bundle without an open order. 1: it is ordered now, or was once.
Reply Decide(Transaction& txn, const TransactionId& bundle, const v1::ShardStep& step) {
  Keyspace& rows = txn.rows();
  ShardState& shard = rows.applied().shard;
  KeptReplies decisions(rows, bundle.session);
  if (std::optional<Reply> earlier = decisions.Find(bundle.number)) {
    return earlier->IsError() ? Accepted(true) : *earlier;
  }
  if (step.has_order() && step.order().time_ms() < txn.now().value - kOrderAgeMsMax) {
    return OutcomeUnknown("shard 1 may have forgotten its decision");
  }
  if (step.has_text_changes() && step.text_changes() != shard.text_changes) {
    return Decide(txn, bundle, {});
  }
  // During a correction of the clocks, the shards would give one stamp different meanings.
  const bool is_ordered = step.has_order() && rows.AtLevel(kFeatureLevelKeptReplies) &&
                          step.clock_correction() == rows.applied().clock_correction &&
                          shard.orders.size() < kOpenOrdersMax;
  decisions.Keep({.session = bundle.session, .number = bundle.number},
                 EncodeKept(Accepted(is_ordered), rows.applied().feature_level));
  if (!is_ordered) return Accepted(false);
  BundleOrder accepted = FromProto(step.order());
  accepted.bundle = bundle;
  // So that time does not run backward from one order to the next.
  accepted.time = std::max(accepted.time, txn.now());
  shard.orders.Edit([&](auto& orders) { orders.push_back(std::move(accepted)); });
  ++shard.order_count;
  return Accepted(true);
}

}  // namespace

Reply DecideBundle(Transaction& txn, const TransactionId& bundle, const v1::ShardStep& step) {
  const ShardState& shard = txn.rows().applied().shard;
  RequireSound(IsBundle(bundle));
  // An order stays open while one of its shards is down, which may outlast the session.
  if (!std::ranges::contains(shard.orders, bundle, &BundleOrder::bundle)) {
    if (Reply decision = Decide(txn, bundle, step); decision != Accepted(true)) return decision;
  }
  // It is empty if the order has been closed.
  v1::OpenOrders list;
  const auto own = std::ranges::find(shard.orders, bundle, &BundleOrder::bundle);
  for (auto each = shard.orders.begin(); own != shard.orders.end() && each <= own; ++each) {
    *list.add_orders() = ToProto(*each);
  }
  return Reply::Bulk(list.SerializeAsString());
}

void CloseOrders(ShardState& shard, const v1::ShardStep& step) {
  if (step.closed().empty()) return;
  shard.orders.Edit([&](std::vector<BundleOrder>& orders) {
    for (const v1::TransactionId& id : step.closed()) {
      std::erase_if(orders,
                    [&](const BundleOrder& order) { return order.bundle == FromProto(id); });
    }
  });
}

}  // namespace seshat
