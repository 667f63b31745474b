#include "seshat/routing/space_check.h"

#include <string>

#include "seshat/apply/command_scope.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/resp/outcome_replies.h"

namespace seshat {

bool NeedsSpace(const CommandSpec& spec) {
  using enum CommandFlag;
  if (Has(spec.flags, kRunsScripts) && Has(spec.flags, kMayReplicate)) return true;
  // Steps between nodes that need no space are sent as ForwardKind::kUpkeep, which is not checked.
  return Has(spec.flags, kDenyOom | kBetweenNodes) && !Has(spec.flags, kFreesSpace);
}

bool NeedsSpace(std::string_view command, const CommandTable& table) {
  DataCommand decoded;
  if (!DecodeDataCommand(command, decoded)) return true;
  bool needs_space = false;
  const auto check = [&](const CommandSpec& spec, const DataCommand& /*one*/) {
    needs_space = needs_space || NeedsSpace(spec);
  };
  ForEachCommand(decoded, table, check);
  ForEachCommand(decoded, DataCommandTable(), check);  // also those that no client can send
  return needs_space;
}

std::optional<Reply> SpaceRefusal(const Environment& env) {
  if (!env.ports.write_refusal) return std::nullopt;
  const std::optional<std::string> why = env.ports.write_refusal();
  return why ? std::optional(WritesRefused(*why)) : std::nullopt;
}

}  // namespace seshat
