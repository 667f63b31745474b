#include "relay_story.h"

#include <algorithm>

#include <fmt/format.h>

#include "key_model.h"

namespace seshat {

std::vector<CommandText> RelayStory::Choose(Random& random, std::size_t /*client*/) {
  constexpr std::uint64_t kLists = 3;
  chosen_ = random.Chance(1, 3) ? 0 : 1;
  Relay& relay = relays_.at(chosen_);
  const std::uint64_t first = random.Below(kLists);
  const auto list = [&](std::uint64_t i) {
    return fmt::format("relay:{}:{}", chosen_, (first + i) % kLists);
  };
  const std::string seconds = fmt::format("0.{:02}", 1 + random.Below(20));
  const std::uint64_t choice = random.Below(10);
  if (choice < 2) {
    before_ = relay;
    std::vector<CommandText> commands = {{"MULTI"}};
    for (std::uint64_t i = 0; i < kLists; ++i) commands.push_back({"LRANGE", list(i), "0", "-1"});
    commands.push_back({"EXEC"});
    return commands;
  }
  // Few elements, so that clients have to wait.
  if (choice < 5 && relay.present.size() < 3 + relay.open_pops) {
    return {{"RPUSH", list(0), fmt::to_string(++relay.last_sent)}};
  }
  if (choice == 5) return {{"LMOVE", list(0), list(1), "LEFT", "RIGHT"}};
  if (choice == 6 || chosen_ == 0) return {{"BLMOVE", list(0), list(1), "LEFT", "RIGHT", seconds}};
  ++relay.open_pops;
  if (choice == 7) return {{"BLPOP", list(0), seconds}};
  return {{"BLPOP", list(0), list(1), list(2), seconds}};
}

std::optional<std::string> RelayStory::Judge(const std::vector<CommandText>& sent,
                                             const std::vector<Reply>& replies) {
  Relay& relay = relays_.at(chosen_);
  const std::string& name = sent.back().front();
  const Reply& reply = replies.back();
  if (SaysUnknown(reply)) return std::nullopt;
  if (reply.IsError() && !SaysNotApplied(reply)) return name + " answers " + ToString(reply);
  if (name == "EXEC" && !reply.IsError()) return JudgeLists(reply);
  if (name == "RPUSH") {
    const std::int64_t element = NumberIn(sent.back().back()).value_or(0);
    if (reply.IsError() && !relay.gone.insert(element).second) {
      return fmt::format("element {} was taken, but its push was not applied", element);
    }
    if (!relay.gone.contains(element)) relay.present.insert(element);
  }
  if (name != "BLPOP") return std::nullopt;
  --relay.open_pops;
  if (reply.items.empty()) return std::nullopt;
  const std::int64_t element = NumberIn(reply.items.back().text).value_or(0);
  relay.present.erase(element);
  if (relay.gone.insert(element).second) return std::nullopt;
  return fmt::format("element {} went to two clients", element);
}

std::optional<std::string> RelayStory::JudgeLists(const Reply& lists) const {
  const Relay& relay = relays_.at(chosen_);
  std::set<std::int64_t> seen;
  for (const Reply& list : lists.items) {
    for (const Reply& item : list.items) {
      const std::int64_t element = NumberIn(item.text).value_or(0);
      if (seen.insert(element).second && !before_.gone.contains(element)) continue;
      return fmt::format("element {} is doubled: {}", element, ToString(lists));
    }
  }
  const auto missing = std::ranges::count_if(before_.present, [&](std::int64_t element) {
    return !seen.contains(element) && !relay.gone.contains(element);
  });
  if (static_cast<std::uint64_t>(missing) <= relay.open_pops) return std::nullopt;
  return fmt::format("{} elements are lost, and {} pops may have taken one: {}", missing,
                     relay.open_pops, ToString(lists));
}

}  // namespace seshat
