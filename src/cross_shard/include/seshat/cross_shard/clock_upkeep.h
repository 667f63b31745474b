// A node's part in keeping the shards' clocks right: it reports skew, and carries out corrections
// for the shards that it leads. Source: docs/design.md#clock-correction.
#pragma once

#include "seshat/cluster/cluster_state.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {

// Whether the leader of `group` has to call AdvanceClockCorrection.
bool NeedsClockCorrection(const ClockCorrection& correction, GroupId group,
                          const GroupReplica& replica);
// Takes the shard's next step. Any later leader can repeat it, or continue after it.
// Threads: on a lane that may block.
Future<Reply> AdvanceClockCorrection(ShardCalls calls, ClockCorrection correction, GroupId group,
                                     GroupReplica replica);

// Exports and logs the largest skew of this node's replicas.
// Threads: owned by its user.
class ClockSkewMonitor {
 public:
  // Call it often; it samples once per second.
  void Poll(const Environment& env, const RoutingTable& table);

 private:
  MonotonicTime next_sample_;
  int excessive_samples_ = 0;  // in a row
};

}  // namespace seshat
