#include "command_words.h"

#include <algorithm>

#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"

namespace seshat {

bool IsAnyOf(std::string_view word, std::initializer_list<std::string_view> choices) {
  return std::ranges::any_of(choices, [&](auto each) { return EqualsIgnoringCase(word, each); });
}

std::string LowerCaseName(std::string name) {
  for (char& c : name) c = ToLower(c);
  return name;
}

SortCall ParseSortCall(const CommandWords& words) {
  SortCall sort;
  for (std::size_t i = 2; i < words.size(); ++i) {
    const auto takes = [&](std::string_view option) {
      return i + 1 < words.size() && EqualsIgnoringCase(words[i], option);
    };
    if (takes("by")) {
      sort.has_weights |= words[++i].contains('*');
    } else if (takes("get")) {
      sort.gets_other_keys |= words[++i].contains('*');
    } else if (takes("store")) {
      sort.destination = ++i;
    } else if (EqualsIgnoringCase(words[i], "alpha")) {
      sort.is_alphabetic = true;
    }
  }
  return sort;
}

std::uint64_t DestinationOfCopy(const CommandWords& words, std::uint64_t database) {
  for (std::size_t i = 3; i + 1 < words.size(); ++i) {
    if (!EqualsIgnoringCase(words[i], "db")) continue;
    database = static_cast<std::uint64_t>(ParseInteger(words[i + 1]).value_or(0));
  }
  return database;
}

}  // namespace seshat
