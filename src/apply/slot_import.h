// The steps that bring the keys of moving slots into a shard, and remove those that it has given
// away. Source: docs/design.md#shards.
#pragma once

#include <cstdint>
#include <string>

#include "shard_writes.h"

namespace seshat {

Reply BeginImport(ShardState& shard, const TransactionId& id, std::uint64_t move);
Reply Import(Transaction& txn, const TransactionId& id, const v1::ShardWrite& write);
// `slots`: as ShardStep.purge_slots; empty for all.
Reply Purge(Keyspace& rows, const TransactionId& id, const std::string& from,
            const SlotSet& slots = {});

}  // namespace seshat
