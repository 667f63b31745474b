// When the difference between a shard's clock and a node's wall clock is reported, and how.
#pragma once

#include <cstdint>
#include <string>

#include "seshat/base/ids.h"

namespace seshat {

// The alert SeshatClockSkew has the same limit.
inline constexpr std::int64_t kClockSkewMsMax = 5000;

// The largest skew among the shards of a node. Threads: a value type.
struct ClockSkew {
  GroupId shard = kFirstDataGroup;
  std::int64_t ms = 0;  // positive: the shard is ahead

  void Add(GroupId group, std::int64_t skew_ms);
  bool IsExcessive() const;
  // "the clock of shard 1 is 8 h 0 min ahead of the wall clock of node 2"
  std::string Describe(NodeId node) const;
  // The same, and what to do.
  std::string Warning(NodeId node) const;
};

}  // namespace seshat
