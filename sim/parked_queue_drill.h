// A drill for a cluster at rest: a client blocks on a queue, and a pipeline across shards pushes to
// it and then reads its length. If that pipeline runs in a bundle, the blocked client must have
// been served in between. One that waited for the queue to be unparked could starve on a busy
// queue.
#pragma once

#include <optional>
#include <string>

#include "node.h"
#include "simulation.h"

namespace seshat {

// Returns what went wrong, if anything did. It runs the scheduler, which updates `counts`.
std::optional<std::string> DrillParkedQueue(SimScheduler& scheduler, SimNode& node,
                                            const ShardCounts& counts);

}  // namespace seshat
