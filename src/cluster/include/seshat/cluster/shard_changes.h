// The commands of the system group that change the shard map. They say what is wanted; the leaders
// of the shards then do it. Source: docs/design.md#shards.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "seshat/cluster/cluster_state.h"
#include "seshat/resp/reply.h"

namespace seshat {

// Threads: a value type.
struct ShardChange {
  // The numbers are in the log.
  enum class Kind {
    kSplit = 1,         // a new shard on `replicas` gets `slots` of `shard`. Replies with its id
    kMoveSlots = 2,     // `to` gets `slots` of `shard`. With all of them it is a merge
    kHandOver = 3,      // the target of `move` serves its slots now
    kFinishMove = 4,    // the source of `move` has removed their keys
    kMoveReplicas = 5,  // `replicas` are to be the voters of `shard`
    kRemove = 6,        // `shard`, which has no slots, ends
    // These need kFeatureLevelBounded.
    kBeginPreload = 7,  // supersedes the earlier attempts of `move`. Replies with the new number
    kFound = 8,  // a majority has the attempt `preload`: the shard starts. Replies 0 if superseded
    // These need kFeatureLevelResilient.
    kCancelMove = 9,       // `move` is to end without a hand-over, if that is still possible
    kDropMove = 10,        // the source of `move` will never hand over
    kCorrectClocks = 11,   // begins a ClockCorrection, which supersedes an unfinished one
    kClockMeasured = 12,   // `shard` has measured `offset_ms` for `correction`
    kClockCorrected = 13,  // `shard` has finished `correction`
  };

  Kind kind = Kind::kSplit;
  GroupId shard = {};
  GroupId to = {};
  SlotSet slots = {};
  std::vector<NodeId> replicas = {};  // ascending
  std::uint64_t move = 0;             // SlotMove::id
  std::uint64_t preload = 0;          // SlotMove::preload
  std::string reason = {};            // for operators: "it has 1.2 GiB, more than 1 GiB"
  std::uint64_t correction = 0;       // ClockCorrection::number
  std::int64_t offset_ms = 0;
};

std::string EncodeShardChange(const ShardChange& change);

// Pure, and the same on every node. A refusal is an error reply and changes nothing. It begins with
// kTryAgain while one of the shards has a part in another move of slots.
Reply ChangeShards(const ShardChange& change, ClusterState& state);

}  // namespace seshat
