// The calls that both a bundle's own node and ShardUpkeep make. Source: docs/design.md#bundles.
#pragma once

#include <string>
#include <vector>

#include "seshat/routing/shard_calls.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {

// Of shards that have told their time within `elapsed`. Pre: there is one.
bool ClocksAgree(std::span<const UnixMillis> times, Duration elapsed);

// Sends a step that may be repeated, for as long as its shard has a leader.
Future<CallResult<Reply>> Persist(ShardCalls calls, GroupId shard, v1::ShardStep step);

// The reply to the step `order` or `resolve`. Nothing: it is malformed.
std::optional<std::vector<BundleOrder>> ToOrders(const Reply& reply);

// Runs `orders` in one shard until it has run them all. Gives the replies of the part of `bundle`,
// if the shard still keeps them.
Future<CallResult<Reply>> RunOrders(ShardCalls calls, const TransactionId& bundle, GroupId shard,
                                    std::span<const BundleOrder> orders);
Future<CallResult<Reply>> DropPart(const ShardCalls& calls, const TransactionId& bundle,
                                   GroupId shard);

// Ends a bundle whose node has gone, and which has left a part or an order in `shard`.
Future<bool> FinishBundle(ShardCalls calls, TransactionId bundle, GroupId shard);

}  // namespace seshat
