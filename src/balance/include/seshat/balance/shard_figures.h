// ShardFigures: what a shard's leader says of it. These are hints: no safety depends on them.
#pragma once

#include <cstdint>

#include "seshat/base/ids.h"

namespace seshat {

// Threads: a value type.
struct ShardFigures {
  GroupId group = {};
  NodeId leader = {};  // kNoNode: unknown
  Term term = {};
  std::uint64_t keys = 0;
  std::uint64_t bytes = 0;       // an estimate
  std::uint64_t load = 0;        // commands a second; the system group's leader adds it
  std::uint64_t keys_moved = 0;  // in the move of slots that it is the source of
  bool is_shrinking = false;     // `bytes` still counts keys that have moved away

  bool operator==(const ShardFigures&) const = default;
};

}  // namespace seshat
