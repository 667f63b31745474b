// TokenStory: reads across shards show one instant.
//
// A token is a key that scripts rename back and forth between two slots, so a reader finds exactly
// one of its two names. One token is a list that is long enough to be staged. Other keys are
// written once, with a short TTL: who has been told that one is gone never sees it again, and
// nobody sees it together with the note that a script has written after it was gone. A key
// whose TTL a script or EXEC has removed is never seen to be gone.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <set>

#include "pipeline_story.h"

namespace seshat {

// What all clients know of the keys.
struct SharedTokens {
  std::array<bool, 2> exists = {};
  std::int64_t last_brief = 0;
  std::set<std::int64_t> written = {};
  std::set<std::int64_t> gone = {};
  std::set<std::int64_t> kept = {};
  std::set<std::int64_t> settled = {};  // a script has found it gone, or kept it
};

// Threads: owned by the simulation's thread. Lifetime: must not outlive `tokens`.
class TokenStory final : public PipelineStory {
 public:
  explicit TokenStory(SharedTokens& tokens) : tokens_(tokens) {}

 private:
  enum class Step { kPass, kFindToken, kWriteBrief, kNoteIfGone, kKeep, kGetInLog, kFindBrief };

  std::vector<CommandText> Choose(Random& random, std::size_t client) override;
  CommandText ChooseForBrief(Random& random);
  std::optional<std::string> Judge(const std::vector<CommandText>& sent,
                                   const std::vector<Reply>& replies) override;

  SharedTokens& tokens_;
  Step step_ = Step::kPass;
  std::size_t token_ = 0;
  std::int64_t brief_ = 0;
  // When the commands were sent.
  bool was_written_ = false;
  bool was_gone_ = false;
};

}  // namespace seshat
