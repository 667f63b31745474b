// PageStory: clients that replace all pages of one list while others read it. A root of one moment
// with the pages of another stops the node.
#pragma once

#include "pipeline_story.h"

namespace seshat {

// Threads: owned by the simulation's thread.
class PageStory final : public PipelineStory {
 private:
  std::vector<CommandText> Choose(Random& random, std::size_t client) override;
  std::optional<std::string> Judge(const std::vector<CommandText>& sent,
                                   const std::vector<Reply>& replies) override;
};

}  // namespace seshat
