// Every command that a rule can name has a number: those of this node, and what only Redis has, so
// that rules which were made for Redis are taken here.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "seshat/commands/command_inspection.h"
#include "seshat/commands/command_table.h"

namespace seshat {

// Threads: immutable.
class CommandNames {
 public:
  struct Named {
    std::string_view name;
    AclCategory categories = AclCategory::kNone;
  };

  explicit CommandNames(const CommandTable& commands) {
    std::map<std::string_view, const CommandSpec*> known;
    const auto add = [&](const CommandSpec& spec) {
      names_.push_back({spec.full_name, CategoriesOf(spec)});
      known.emplace(spec.full_name, &spec);
    };
    for (const CommandSpec* spec : commands.commands()) {
      add(*spec);
      for (const CommandSpec& subcommand : spec->subcommands) add(subcommand);
    }
    for (std::string_view name : RedisCommands()) {
      if (!known.contains(name)) names_.push_back({name});
    }
    std::ranges::sort(names_, {}, &Named::name);
    for (const auto& [name, spec] : known) numbers_.emplace(spec, *Find(name));
  }

  const std::vector<Named>& list() const { return names_; }
  // Pre: `name` is in lower case.
  std::optional<std::size_t> Find(std::string_view name) const {
    const auto found = std::ranges::lower_bound(names_, name, {}, &Named::name);
    if (found == names_.end() || found->name != name) return std::nullopt;
    return static_cast<std::size_t>(found - names_.begin());
  }
  std::size_t NumberOf(const CommandSpec& spec) const { return numbers_.at(&spec); }
  // [first, last) of its subcommands.
  std::pair<std::size_t, std::size_t> SubcommandsOf(std::string_view name) const {
    const std::string prefix = std::string(name) + "|";
    const auto first = std::ranges::lower_bound(names_, prefix, {}, &Named::name);
    const auto last = std::find_if_not(
        first, names_.end(), [&](const Named& named) { return named.name.starts_with(prefix); });
    return {first - names_.begin(), last - names_.begin()};
  }

 private:
  std::vector<Named> names_;  // ascending
  std::unordered_map<const CommandSpec*, std::size_t> numbers_;
};

}  // namespace seshat
