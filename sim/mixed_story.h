// MixedStory: a read between the writes of a pipeline sees the one before it, and no later one.
//
// A client raises scores in keys of its own, and reads each back. Some replies are too large for
// the log, and some messages stand between the commands.
#pragma once

#include <cstdint>

#include "pipeline_story.h"

namespace seshat {

// Threads: owned by the simulation's thread.
class MixedStory final : public PipelineStory {
 private:
  std::vector<CommandText> Choose(Random& random, std::size_t client) override;
  std::optional<std::string> Judge(const std::vector<CommandText>& sent,
                                   const std::vector<Reply>& replies) override;

  std::int64_t last_score_ = 0;
};

}  // namespace seshat
