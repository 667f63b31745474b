// `seshat status`: what a node says of itself and its cluster, for people or as JSON.
#pragma once

#include <string>

#include "seshat/rpc/operator_client.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {

// Gives the exit status: 0 when all is well, 1 when something is wrong (the output says what and
// why), 2 when nobody answers.
int RunStatus(const OperatorClient& node, bool as_json);

// The tables that it prints, and those of `seshat node list` and `seshat shard list`.
std::string ToTable(const v1::StatusReport& report);
std::string ToMemberTable(const google::protobuf::RepeatedPtrField<v1::MemberReport>& members);
std::string ToShardTable(const google::protobuf::RepeatedPtrField<v1::ShardReport>& shards);

// A shard's moves in words.
bool AreReplicasMoving(const v1::ShardReport& shard);
std::string ReplicaMoveText(const v1::ShardReport& shard);
std::string SlotMoveText(const v1::ShardReport& shard);

}  // namespace seshat
