#include "function_story.h"

#include <algorithm>

#include <fmt/format.h>

#include "key_model.h"

namespace seshat {

std::vector<CommandText> FunctionStory::Choose(Random& random, std::size_t /*client*/) {
  const std::string key = fmt::format("function{}", random.Below(16));
  // Loads are rare, so that nodes have leases in between.
  if (!random.Chance(1, 100)) {
    number_ = random.Chance(1, 2) ? functions_.last_sent : functions_.last_seen;
    must_succeed_ = number_ != 0 && number_ == functions_.last_seen;
    return {{"FCALL", fmt::format("f{}", number_), "1", key}};
  }
  number_ = ++functions_.last_sent;
  must_succeed_ = true;
  const CommandText load = {
      "FUNCTION", "LOAD",
      fmt::format("#!lua name=l{0}\nredis.register_function('f{0}', function() return 1 end)",
                  number_)};
  if (random.Chance(1, 2)) return {load};
  return {{"MULTI"}, {"DEL", key}, load, {"EXEC"}};  // often a batch across shards
}

std::optional<std::string> FunctionStory::Judge(const std::vector<CommandText>& sent,
                                                const std::vector<Reply>& replies) {
  if (IsOfCluster(replies.back())) return std::nullopt;
  const Reply& reply = replies.back().items.empty() ? replies.back() : replies.back().items.back();
  if (!reply.IsError()) functions_.last_seen = std::max(functions_.last_seen, number_);
  if (!reply.IsError() || !must_succeed_) return std::nullopt;
  return fmt::format("{} of function {} answers {}", sent.back().front(), number_, ToString(reply));
}

}  // namespace seshat
