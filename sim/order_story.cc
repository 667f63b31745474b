#include "order_story.h"

#include <fmt/format.h>

#include "key_model.h"

namespace seshat {
namespace {

constexpr std::size_t kOrderedKeys = 4;

// In the slots of the workload's keys, which transactions often lock.
std::string OrderedKey(std::size_t place) {
  constexpr const char* kTags[kOrderedKeys] = {"ma", "u", "mb", "v"};
  return fmt::format("order{}{{{}}}", place, kTags[place]);
}

}  // namespace

std::vector<CommandText> OrderStory::Choose(Random& random, std::size_t /*client*/) {
  number_ = random.Chance(1, 2) ? ++order_.last_number : 0;
  std::vector<CommandText> commands;
  for (std::size_t i = 0; i < kOrderedKeys; ++i) {
    if (number_ > 0) {
      commands.push_back({"ZADD", OrderedKey(i), "GT", fmt::to_string(number_), "m"});
    } else {
      commands.push_back({"ZSCORE", OrderedKey(kOrderedKeys - 1 - i), "m"});
    }
  }
  return commands;
}

std::optional<std::string> OrderStory::Judge(const std::vector<CommandText>& /*sent*/,
                                             const std::vector<Reply>& replies) {
  std::int64_t highest = 0;
  for (std::size_t i = 0; i < kOrderedKeys; ++i) {
    if (replies[i].IsError()) continue;
    const std::int64_t seen = NumberIn(replies[i].text).value_or(0);
    if (number_ > 0) {
      order_.acknowledged.emplace(number_, i);
    } else if (seen < highest) {
      order_.overtaken.emplace(highest, kOrderedKeys - 1 - i);
    } else {
      highest = seen;
    }
  }
  for (const SharedOrder::Write& write : order_.overtaken) {
    if (!order_.acknowledged.contains(write)) continue;
    return fmt::format("a later write of its connection overtook the write of {} to {}",
                       write.first, OrderedKey(write.second));
  }
  return std::nullopt;
}

}  // namespace seshat
