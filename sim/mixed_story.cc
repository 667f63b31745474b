#include "mixed_story.h"

#include <fmt/format.h>

#include "key_model.h"

namespace seshat {

std::vector<CommandText> MixedStory::Choose(Random& random, std::size_t client) {
  std::vector<CommandText> commands;
  for (int i = 0; i < 3; ++i) {
    const std::string key = fmt::format("mixed{}{{{}}}", client, random.Chance(1, 4) ? "u" : "v");
    // With GT, a late write of unknown outcome changes nothing.
    commands.push_back({"ZADD", key, "GT", fmt::to_string(++last_score_), std::string(100, 'm')});
    commands.push_back({"ZRANDMEMBER", key, random.Chance(1, 4) ? "-50" : "-1", "WITHSCORES"});
    if (random.Chance(1, 4)) commands.push_back({"PUBLISH", "mixed", "message"});
  }
  return commands;
}

std::optional<std::string> MixedStory::Judge(const std::vector<CommandText>& sent,
                                             const std::vector<Reply>& replies) {
  for (std::size_t i = 1; i < sent.size(); ++i) {
    if (sent[i].front() != "ZRANDMEMBER" || IsOfCluster(replies[i])) continue;
    const std::int64_t written = NumberIn(sent[i - 1][3]).value_or(0);
    const std::vector<Reply>& items = replies[i].items;
    const std::int64_t seen = items.empty() ? 0 : NumberIn(items.back().text).value_or(0);
    if (seen == written || (seen < written && replies[i - 1].IsError())) continue;
    return fmt::format("a read behind the write of {} in its pipeline sees {}", written, seen);
  }
  return std::nullopt;
}

}  // namespace seshat
