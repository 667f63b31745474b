#include "pair_story.h"

#include <fmt/format.h>

#include "key_model.h"
#include "timed_writes.h"

namespace seshat {

std::vector<CommandText> PairStory::Choose(Random& random, std::size_t client) {
  if (random.Chance(1, 8)) {
    return {{"MULTI"},
            {"SET", "deadline{a}", "", "PX", "100"},
            {"SET", "deadline{b}", "", "PX", "100"},
            {"PEXPIRETIME", "deadline{a}"},
            {"PEXPIRETIME", "deadline{b}"},
            {"EXEC"}};
  }
  return {{"SELECT", random.Chance(1, 4) ? "14" : "15"},
          ChooseCommand(random, client),
          {"SELECT", "0"}};
}

CommandText PairStory::ChooseCommand(Random& random, std::size_t client) {
  const std::uint64_t pair = random.Below(2);
  const std::string one = fmt::format("pair{}{{a}}", pair);
  const std::string other = fmt::format("pair{}{{{}}}", pair, "bc"[pair]);
  const std::string value = fmt::format("{}.{}", client, ++writes_);
  const std::uint64_t choice = random.Below(32);
  if (choice < 2 && !spares_databases_)
    return choice == 0 ? CommandText{"FLUSHDB"} : CommandText{"SWAPDB", "14", "15"};
  if (choice < 4) {
    // In the mode `archive`, one shard's share exceeds a limit.
    const std::string padding(TimedWrites::kKeyBytesMax, 'k');
    return {"MSET", one, value, other, value, one + padding + "1", "", one + padding + "2", ""};
  }
  if (choice < 13) return {"MSET", one, value, other, value};
  if (choice < 20) return {"DEL", one, other};
  if (choice < 23) return {"MGET", one, other};
  if (choice < 25) return {"EXISTS", one, other};
  return {"DBSIZE"};
}

std::optional<std::string> PairStory::Judge(const std::vector<CommandText>& sent,
                                            const std::vector<Reply>& replies) {
  if (const std::vector<Reply>& results = replies.back().items; results.size() == 4) {
    if (results[2] == results[3]) return std::nullopt;
    return "the commands of one transaction run at different times: " + ToString(replies.back());
  }
  const CommandText& command = sent[1];
  const Reply& reply = replies[1];
  const bool is_oversized = command.size() > 5;
  if (IsOfCluster(reply) || is_oversized) return std::nullopt;
  const bool is_whole = command.front() == "MGET" && reply.items.size() == 2
                            ? reply.items[0].text == reply.items[1].text
                            : reply.integer % 2 == 0;
  if (reply.IsError()) return command.front() + " of a pair answers " + ToString(reply);
  const bool is_atomic = command.front() != "DBSIZE" || feature_level_ >= kFeatureLevelKeptReplies;
  if (is_whole || !is_atomic) return std::nullopt;
  return fmt::format("{} finds half of a pair: {}", command.front(), ToString(reply));
}

}  // namespace seshat
