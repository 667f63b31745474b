// The tables of `seshat status`, `seshat node list` and `seshat shard list`.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "seshat/v1/cluster.pb.h"

namespace seshat {

std::string ToTable(const v1::StatusReport& report);
std::string ToMemberTable(const google::protobuf::RepeatedPtrField<v1::MemberReport>& members);
std::string ToShardTable(const google::protobuf::RepeatedPtrField<v1::ShardReport>& shards);

// A shard's moves in words.
bool AreReplicasMoving(const v1::ShardReport& shard);
std::string ReplicaMoveText(const v1::ShardReport& shard);
std::string SlotMoveText(const v1::ShardReport& shard);

// Rows of equal length, each column as wide as its widest cell.
std::string AlignedRows(const std::vector<std::vector<std::string>>& rows);
// "12 bytes", "1.5 MiB".
std::string SizeText(std::uint64_t bytes);
// "-" for an empty text.
std::string OrDash(const std::string& text);

}  // namespace seshat
