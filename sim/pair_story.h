// PairStory: all clients write and delete pairs of keys in two shared databases, always both keys
// of a pair at once. Every command must then find whole pairs, and DBSIZE an even number, whatever
// the outcomes of the writes and also around FLUSHDB and SWAPDB. In database 0, two keys that get
// the same TTL in one transaction must have the same deadline.
#pragma once

#include <cstdint>

#include "pipeline_story.h"
#include "seshat/base/ids.h"

namespace seshat {

// Threads: owned by the simulation's thread.
class PairStory final : public PipelineStory {
 public:
  // No more FLUSHDB and SWAPDB.
  void SpareDatabases() { spares_databases_ = true; }
  // That of the client's node. Below level 5, DBSIZE reads each shard at another instant.
  void SetFeatureLevel(FeatureLevel level) { feature_level_ = level; }

 private:
  std::vector<CommandText> Choose(Random& random, std::size_t client) override;
  CommandText ChooseCommand(Random& random, std::size_t client);
  std::optional<std::string> Judge(const std::vector<CommandText>& sent,
                                   const std::vector<Reply>& replies) override;

  bool spares_databases_ = false;
  FeatureLevel feature_level_;
  std::uint64_t writes_ = 0;
};

}  // namespace seshat
