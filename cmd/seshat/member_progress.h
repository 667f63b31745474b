// The progress of a node that joins or leaves, and of a replica that moves.
#pragma once

#include <cstdint>

#include "operator_commands.h"

namespace seshat {

// Whether `node` votes in the system group and shard 1, and the cluster knows it; or it stays their
// learner, because they have all the voters that they may have.
bool IsVoter(const v1::StatusReport& status, std::uint64_t node);

// Null when `node` is no member. Lifetime: that of `status`.
const v1::MemberReport* FindMember(const v1::StatusReport& status, std::uint64_t node);

// What remains until `node` has joined or left. Asks the leaders, and `node` itself, for what the
// `status` of `asked` lacks.
ChangeProgress ProgressOf(const OperatorClient& asked, const v1::StatusReport& status,
                          std::uint64_t node);
// The same for a shard whose replicas move.
ChangeProgress ReplicaProgress(const OperatorClient& asked, const v1::StatusReport& status,
                               const v1::ShardReport& shard);

}  // namespace seshat
