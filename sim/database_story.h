// DatabaseStory: one client has two databases to itself, with keys in many slots. It knows what
// DBSIZE, KEYS and SCAN must say, also after FLUSHDB and SWAPDB and while slots move.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "pipeline_story.h"

namespace seshat {

// Threads: owned by the simulation's thread.
class DatabaseStory final : public PipelineStory {
 public:
  // After a FLUSHDB or SWAPDB of unknown outcome nothing can be foretold any more.
  bool HasEnded() const { return has_ended_; }

 private:
  std::vector<CommandText> Choose(Random& random, std::size_t client) override;
  CommandText ChooseCommand(Random& random, std::size_t first_database);
  std::optional<std::string> Judge(const std::vector<CommandText>& sent,
                                   const std::vector<Reply>& replies) override;
  std::optional<std::string> JudgeKeys(const std::string& name, const Reply& reply);

  std::set<std::string> certain_;   // keys that are there
  std::set<std::string> doubtful_;  // a write of them has an unknown outcome
  std::uint64_t last_key_ = 0;
  std::string cursor_ = "0";
  std::set<std::string> unscanned_;  // of those that were there when the scan began
  bool is_swapped_ = false;
  bool has_ended_ = false;
};

}  // namespace seshat
