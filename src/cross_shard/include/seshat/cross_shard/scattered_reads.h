// Commands that ask each shard by itself and put the answers together, without a transaction.
#pragma once

#include "seshat/apply/data_command.h"
#include "seshat/base/slot_set.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {

inline bool IsScattered(const CommandSpec& spec) {
  return spec.data.merge != Merge::kNone;
}

bool IsScan(const CommandSpec& spec);
// KEYS, SCAN, DBSIZE and RANDOMKEY: what a node of Redis Cluster answers for its own slots.
bool ListsAllKeys(const CommandSpec& spec);
// SCAN with a cursor other than 0.
bool ContinuesScan(const CommandSpec& spec, Arguments arguments);

// Each of `slots` is read exactly once, also while slots move. All but SCAN and WATCH
// show one moment. After a reply with `turned_away`, another attempt may succeed. Pre:
// ListsAllKeys(spec), and `slots` are those of whole shards; or IsScattered(spec), and they are
// all. Threads: on the lane.
Future<Reply> Scatter(ShardCalls calls, const CommandSpec& spec, const DataCommand& command,
                      SlotSet slots);

}  // namespace seshat
