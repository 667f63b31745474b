// Samples a connection's commands: for `seshat top`, and for the balancer, which must know how busy
// each shard is and what a split would do to its commands.
#pragma once

#include <span>

#include "connection/session.h"
#include "seshat/clients/command_sampler.h"
#include "seshat/routing/router.h"

namespace seshat {

struct TakenCommand {
  const CommandSpec* spec = nullptr;
  Arguments arguments = {};
  std::span<const Arguments> pipeline = {};  // the requests that were waiting, this one included
  MonotonicTime at = {};
};

// Call it for every command that the connection has taken.
void SampleCommand(const Session& session, const RoutingTable& table, CommandSampler& sampler,
                   const TakenCommand& command);

}  // namespace seshat
