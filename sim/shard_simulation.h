// A run with the system group and many shards, which split, move and merge under faults.
#pragma once

#include "simulation.h"

namespace seshat {

// Pre: options.mode is kShards. Threads: thread-safe.
SimReport RunShardSimulation(const SimOptions& options);

}  // namespace seshat
