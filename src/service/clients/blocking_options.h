// Temporary.
#pragma once
#include "seshat/base/ascii_case.h"
#include "seshat/commands/command_table.h"
namespace seshat {
inline bool AsksToBlock(const CommandSpec& spec, Arguments arguments) {
  if (!Has(spec.flags, CommandFlag::kBlocking) || !spec.full_name.starts_with("xread"))
    return false;
  for (std::size_t i = 1; i + 1 < arguments.size(); ++i) {
    const std::string_view option = arguments[i];
    if (EqualsIgnoringCase(option, "block")) return true;
    if (EqualsIgnoringCase(option, "streams")) break;
    if (EqualsIgnoringCase(option, "count")) i += 1;
    if (EqualsIgnoringCase(option, "group")) i += 2;
  }
  return false;
}

inline bool IsSureToBlock(const CommandSpec& spec, Arguments arguments) {
  return AsksToBlock(spec, arguments) && arguments.back() == "$" &&
         KeysOf(spec, arguments).size() == 1;
}

}  // namespace seshat
