// The rows of EVAL, SCRIPT, FCALL and FUNCTION. What they do: script_runner.h. Source:
// Redis 7.0.15.
#include "handlers/node_commands.h"

namespace seshat {
namespace {

Reply Debug(Session& /*session*/, Arguments /*arguments*/) {
  return Reply::Error("ERR there is no debugger for scripts");
}

}  // namespace

std::span<const CommandSpec> ScriptCommands() {
  constexpr auto kRuns = CommandFlag::kNoScript | CommandFlag::kRunsScripts;
  constexpr auto kWrites = kRuns | CommandFlag::kWrite;
  constexpr auto kGrows = kWrites | CommandFlag::kDenyOom;
  constexpr auto kCalls = kRuns | CommandFlag::kStale | CommandFlag::kMovableKeys;
  constexpr auto kMayWrite = kCalls | CommandFlag::kMayReplicate;
  constexpr auto kReads = kCalls | CommandFlag::kReadOnly;
  constexpr auto kKill = CommandFlag::kNoScript | CommandFlag::kAllowBusy |
                         CommandFlag::kAsksNodes | CommandFlag::kAlone;
  constexpr auto kHelp = CommandFlag::kLoading | CommandFlag::kStale;
  constexpr auto kScripting = AclCategory::kScripting;
  constexpr KeyPositions kKeys{.count_at = 2};

  static constexpr CommandSpec kFunction[] = {
      {"function|delete", 3, kWrites, kScripting},
      {"function|dump", 2, kRuns, kScripting},
      {"function|flush", -2, kWrites, kScripting},
      {"function|help", 2, kHelp, kScripting, {}, nullptr, TellHelp},
      {"function|kill", 2, kKill, kScripting},
      {"function|list", -2, kRuns, kScripting},
      {"function|load", -3, kGrows, kScripting},
      {"function|restore", -3, kGrows, kScripting},
      {"function|stats", 2, kRuns | CommandFlag::kAllowBusy, kScripting},
  };
  static constexpr CommandSpec kScript[] = {
      {"script|debug", 3, CommandFlag::kNoScript, kScripting, {}, nullptr, Debug},
      {"script|exists", -3, kRuns, kScripting},
      {"script|flush", -2, kRuns, kScripting},
      {"script|help", 2, kHelp, kScripting, {}, nullptr, TellHelp},
      {"script|kill", 2, kKill, kScripting},
      {"script|load", 3, kRuns | CommandFlag::kStale, kScripting},
  };
  static constexpr CommandSpec kCommands[] = {
      {"eval", -3, kMayWrite, kScripting, kKeys},
      {"eval_ro", -3, kReads, kScripting, kKeys},
      {"evalsha", -3, kMayWrite, kScripting, kKeys},
      {"evalsha_ro", -3, kReads, kScripting, kKeys},
      {"fcall", -3, kMayWrite, kScripting, kKeys},
      {"fcall_ro", -3, kReads, kScripting, kKeys},
      {.full_name = "function", .arity = -2, .subcommands = kFunction},
      {.full_name = "script", .arity = -2, .subcommands = kScript},
  };
  return kCommands;
}

}  // namespace seshat
