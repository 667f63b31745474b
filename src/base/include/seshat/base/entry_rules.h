// EntryRules: the cluster settings that decide the result of applying a log entry.
//
// Replicas learn of a new setting at different moments, so the leader writes the rules into each
// entry and the applier reads them from there.
#pragma once

#include <cstdint>

#include "seshat/base/ids.h"

namespace seshat {

struct EntryRules {
  FeatureLevel level = kFeatureLevelMin;
  // The budget of one command, EXEC or script. 0 below kFeatureLevelBounded, which has none.
  std::uint64_t command_bytes_max = 0;

  bool operator==(const EntryRules&) const = default;
};

}  // namespace seshat
