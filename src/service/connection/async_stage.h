// AsyncStage: commands of the node that run as coroutines: one command, or a run of PUBLISH
// commands, which share their round trip to the other nodes.
#pragma once

#include <cstddef>
#include <map>

#include "connection/session.h"
#include "seshat/routing/stage.h"

namespace seshat {

// Threads: as Stage.
class AsyncStage final : public Stage {
 public:
  using Stage::Stage;

  // Before Launch. The commands start in this order, without waiting for each other.
  void Add(const Session& session, const CommandSpec& spec, Arguments arguments);

 private:
  void Start() override;

  std::map<std::size_t, AsyncCall> calls_;  // by index into answers_
  std::size_t answered_ = 0;
};

}  // namespace seshat
