// Reads the options of a source's commands, for both the replay and its filter.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>

#include "command_list.h"

namespace seshat {

// In any letter case.
bool IsAnyOf(std::string_view word, std::initializer_list<std::string_view> choices);
std::string LowerCaseName(std::string name);
// `name` is in lower case.
inline bool IsJsonCommand(std::string_view name) {
  return name.starts_with("json.");
}

struct SortCall {
  std::size_t destination = 0;  // the index of its word; 0: none
  bool is_alphabetic = false;
  bool has_weights = false;  // in other keys
  bool gets_other_keys = false;
};

SortCall ParseSortCall(const CommandWords& words);

// The database that COPY writes to if it runs in `database`.
std::uint64_t DestinationOfCopy(const CommandWords& words, std::uint64_t database);

}  // namespace seshat
