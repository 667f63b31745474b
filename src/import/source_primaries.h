// The servers that hold the keys of a running source: itself, or the primaries of its cluster.
// Every function throws ImportFailure.
#pragma once

#include <string>
#include <vector>

#include "server_link.h"
#include "seshat/import/redis_endpoint.h"

namespace seshat {

struct SourcePrimary {
  RedisEndpoint endpoint = {};
  // As FollowedPrimary::slots. They identify a primary through failovers.
  std::string slots = {};
  std::vector<bool> has_slot = {};
};

// In the order of their first slots. Asks the first of `known` that answers.
std::vector<SourcePrimary> FindPrimaries(const std::vector<RedisEndpoint>& known);

// A key that moves between primaries could be missed, or copied twice. So this fails unless they
// still have the same slots, and are moving none.
void RequireSlotsAtRest(const std::vector<SourcePrimary>& primaries);

// Fails unless `now` has the same slots in the same order.
void RequireSameSlots(const std::vector<SourcePrimary>& before,
                      const std::vector<SourcePrimary>& now);

std::vector<RedisEndpoint> EndpointsOf(const std::vector<SourcePrimary>& primaries);

}  // namespace seshat
