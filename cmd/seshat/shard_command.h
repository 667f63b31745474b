// `seshat shard list|split|move|merge`: the shards of a cluster, from any of its nodes.
#pragma once

#include <cstdint>
#include <string>

#include "seshat/rpc/operator_client.h"

namespace seshat {

struct ShardCommandOptions {
  std::uint64_t shard = 0;
  std::string slots;           // empty: the upper half for a split, else all
  std::uint64_t to_shard = 0;  // a move of slots, or a merge
  std::uint64_t from = 0;      // a move of a replica: nodes
  std::uint64_t to = 0;
};

// Exit statuses as in node_command.h. They wait, and may be broken off: the change goes on.
int RunShardList(const OperatorClient& asked, bool as_json);
int RunShardSplit(const OperatorClient& asked, const ShardCommandOptions& options, bool as_json);
int RunShardMove(const OperatorClient& asked, const ShardCommandOptions& options, bool as_json);
int RunShardMerge(const OperatorClient& asked, const ShardCommandOptions& options, bool as_json);

}  // namespace seshat
