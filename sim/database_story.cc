#include "database_story.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "key_model.h"

namespace seshat {

std::vector<CommandText> DatabaseStory::Choose(Random& random, std::size_t client) {
  const std::size_t first = 1 + 2 * (client % 6);  // six clients write; PairStory has 14 and 15
  return {{"SELECT", fmt::to_string(first + (is_swapped_ ? 1 : 0))},
          ChooseCommand(random, first),
          {"SELECT", "0"}};
}

CommandText DatabaseStory::ChooseCommand(Random& random, std::size_t first_database) {
  const std::uint64_t choice = random.Below(16);
  if (choice < 2 || certain_.empty()) {
    CommandText command = {"MSET"};
    for (std::uint64_t i = 1 + random.Below(6); i > 0; --i) {
      const std::string key = fmt::format("{}:{}", first_database, ++last_key_);
      doubtful_.insert(key);
      command.insert(command.end(), 2, key);
    }
    // A large tree with one page. Deleting or moving it leaves garbage.
    if (command.size() == 3) return {"SETRANGE", command[1], "5242880", "v"};
    return command;
  }
  if (choice < 4) {
    return {"DEL", *doubtful_.insert(certain_.extract(certain_.begin())).position};
  }
  if (choice < 8) return {"DBSIZE"};
  if (choice < 10) return {"KEYS", "*"};
  if (choice < 14) {
    if (cursor_ == "0") unscanned_ = certain_;
    return {"SCAN", cursor_, "COUNT", fmt::to_string(1 + random.Below(20))};
  }
  has_ended_ = true;
  if (choice == 14) return {"FLUSHDB"};
  return {"SWAPDB", fmt::to_string(first_database), fmt::to_string(first_database + 1)};
}

std::optional<std::string> DatabaseStory::Judge(const std::vector<CommandText>& sent,
                                                const std::vector<Reply>& replies) {
  const CommandText& command = sent[1];
  const std::string& name = command.front();
  const Reply& reply = replies[1];
  if (SaysUnknown(reply)) return std::nullopt;
  if (reply.IsError() && !SaysNotApplied(reply)) return name + " answers " + ToString(reply);
  has_ended_ = false;
  if (name == "MSET" || name == "SETRANGE" || name == "DEL") {
    for (std::size_t i = 1; i < (name == "MSET" ? command.size() : 2); ++i) {
      doubtful_.erase(command[i]);
      if ((name == "DEL") == reply.IsError()) certain_.insert(command[i]);
    }
    return std::nullopt;
  }
  if (reply.IsError()) return std::nullopt;
  if (name == "FLUSHDB") {
    certain_.clear();
  } else if (name == "SWAPDB") {
    is_swapped_ = !is_swapped_;
  } else {
    return JudgeKeys(name, reply);
  }
  return std::nullopt;
}

std::optional<std::string> DatabaseStory::JudgeKeys(const std::string& name, const Reply& reply) {
  const auto is_certain = [&](const std::string& key) { return certain_.contains(key); };
  const auto is_possible = [&](const Reply& key) {
    return is_certain(key.text) || doubtful_.contains(key.text);
  };
  bool fits = false;
  if (name == "DBSIZE") {
    const auto size = static_cast<std::size_t>(reply.integer);
    fits = size >= certain_.size() && size <= certain_.size() + doubtful_.size();
  } else if (name == "KEYS") {
    fits = std::ranges::all_of(reply.items, is_possible) &&
           std::ranges::count_if(reply.items, is_certain, &Reply::text) == std::ssize(certain_);
  } else if (reply.items.size() == 2) {
    cursor_ = reply.items[0].text;
    for (const Reply& key : reply.items[1].items) unscanned_.erase(key.text);
    fits = std::ranges::all_of(reply.items[1].items, is_possible) &&
           (cursor_ != "0" || std::ranges::none_of(unscanned_, is_certain));
  }
  if (fits) return std::nullopt;
  return fmt::format(
      "{} does not fit the keys of its database: {}, but there are [{}], perhaps [{}]", name,
      ToString(reply), fmt::join(certain_, " "), fmt::join(doubtful_, " "));
}

}  // namespace seshat
