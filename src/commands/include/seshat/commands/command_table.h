// CommandTable: commands by name. Every command that works is in it, and nothing else.
#pragma once

#include <cstddef>
#include <expected>
#include <span>
#include <string_view>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/commands/command_spec.h"

namespace seshat {

// Threads: immutable.
class CommandTable {
 public:
  // Lifetime: the rows outlive the table. Pre: no name is there twice.
  explicit CommandTable(const std::vector<std::span<const CommandSpec>>& rows);

  // All top-level commands, ascending by name. Their subcommands hang below them.
  std::span<const CommandSpec* const> commands() const { return sorted_; }
  // A top-level command by its name in any letter case, or null.
  const CommandSpec* Find(std::string_view name) const;
  // A command by its full name, "get" or "client|setname", in any letter case, or null.
  const CommandSpec* FindByFullName(std::string_view full_name) const;
  // The command that `arguments` call, its subcommand if it has some, when the number of arguments
  // fits; else Redis's error reply: unknown command, unknown subcommand, or wrong arity.
  // Commands above `level` are unknown.
  std::expected<const CommandSpec*, Reply> Resolve(Arguments arguments,
                                                   FeatureLevel level = kFeatureLevelMax) const;

 private:
  std::vector<const CommandSpec*> sorted_;
  std::vector<const CommandSpec*> buckets_;  // by a hash of the lower-case name
};

// The commands that run on keys. Those that a node serves itself are the service's.
std::vector<std::span<const CommandSpec>> DataCommands();
// The subcommands of CLUSTER, MEMORY and OBJECT that read keys. The service extends them.
std::span<const CommandSpec> KeySubcommands();

// Whether `count` arguments, name included, fit.
bool FitsArity(const CommandSpec& spec, std::size_t count);

// The arguments that are keys, in order. Empty for a command without keys, and where there are too
// few arguments. Lifetime: of the arguments.
std::vector<std::string_view> KeysOf(const CommandSpec& spec, Arguments arguments);

// Whether the call has a BLOCK option. False for commands that block without one, such as BLPOP.
inline bool AsksToBlock(const CommandSpec& spec, Arguments arguments) {
  return spec.data.blocks != nullptr && spec.data.blocks(arguments) != Blocks::kNo;
}
// Whether the call blocks whatever its keys hold, so that running it as a read is useless.
inline bool IsSureToBlock(const CommandSpec& spec, Arguments arguments) {
  return spec.data.blocks != nullptr && spec.data.blocks(arguments) == Blocks::kAlways;
}

}  // namespace seshat
