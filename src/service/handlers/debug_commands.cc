// DEBUG: what tests of clients need. It is off unless the node's configuration says otherwise.
//
// Of Redis's subcommands there are those that touch no key: no client's test may cost the cluster
// data, or another node's clients their time. Source: Redis 7.0.15, debug.c.
#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/base/ascii_case.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

constexpr double kSleepSecondsMax = 3600;

bool MayDebug(const Session& session) {
  const ServiceOptions& options = session.node->env.options;
  return options.debug_is_on && (!options.debug_is_local || session.record->address.is_loopback);
}

// For how long these arguments pause this node's clients; 0: it is another DEBUG, or not allowed.
Duration SleepOf(const Session& session, Arguments arguments) {
  if (arguments.size() != 3 || !EqualsIgnoringCase(arguments[1], "sleep") || !MayDebug(session)) {
    return Duration::zero();
  }
  double seconds = 0;  // as in Redis for what is no number
  std::from_chars(arguments[2].data(), arguments[2].data() + arguments[2].size(), seconds);
  if (!(seconds > 0)) return Duration::zero();
  return std::chrono::duration_cast<Duration>(
      std::chrono::duration<double>(std::min(seconds, kSleepSecondsMax)));
}

std::vector<Reply> FirstThree() {
  return {Reply::Integer(0), Reply::Integer(1), Reply::Integer(2)};
}

// A reply of each type, for clients to decode.
Reply Protocol(Session& session, std::string_view type) {
  const auto is = [&](std::string_view name) { return EqualsIgnoringCase(type, name); };
  if (is("string")) return Reply::Bulk("Hello World");
  if (is("integer")) return Reply::Integer(12345);
  if (is("double")) return Reply::Double(3.141);
  if (is("bignum")) return Reply::BigNumber("1234567999999999999999999999999999999");
  if (is("null")) return Reply::Null();
  if (is("array")) return Reply::Array(FirstThree());
  if (is("set")) return Reply::Set(FirstThree());
  if (is("map")) {
    return Reply::Map({Reply::Integer(0), Reply::Boolean(false), Reply::Integer(1),
                       Reply::Boolean(true), Reply::Integer(2), Reply::Boolean(false)});
  }
  if (is("attrib")) return Reply::Bulk("Some real reply following the attribute");
  if (is("push")) {
    if (session.version == RespVersion::kResp2) {
      return Reply::Error("ERR RESP2 is not supported by this command");
    }
    session.first_replies.push_back(
        Reply::Push({Reply::Bulk("server-cpu-usage"), Reply::Integer(42)}));
    return Reply::Bulk("Some real reply following the push reply");
  }
  if (is("true") || is("false")) return Reply::Boolean(is("true"));
  if (is("verbatim")) return Reply::Verbatim("This is a verbatim\nstring");
  return Reply::Error(
      "ERR Wrong protocol type name. Please use one of the following: "
      "string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false");
}

Reply Help() {
  constexpr std::string_view kLines[] = {
      "DEBUG <subcommand> [<argument> ...]. Subcommands are:",
      "ERROR <text>",
      "    Answers with this error.",
      "LOG <text>",
      "    Writes a line into the node's log.",
      "PROTOCOL <type>",
      "    Answers with a value of the type: string, integer, double, bignum, null, array,",
      "    set, map, attrib, push, verbatim, true, false.",
      "SLEEP <seconds>",
      "    This node's clients wait for so long, and so does the reply.",
      "HELP",
      "    Shows this help."};
  std::vector<Reply> lines;
  for (std::string_view line : kLines) lines.push_back(Reply::Simple(line));
  return Reply::Array(std::move(lines));
}

Reply Debug(Session& session, Arguments arguments) {
  if (!MayDebug(session)) {
    return Reply::Error(
        "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", "
        "you can run it from a local connection, otherwise you need to set this option in the "
        "configuration file, and then restart the server.");
  }
  const auto is = [&](std::string_view name, std::size_t argument_count) {
    return arguments.size() == argument_count && EqualsIgnoringCase(arguments[1], name);
  };
  if (is("help", 2)) return Help();
  if (is("protocol", 3)) return Protocol(session, arguments[2]);
  if (is("error", 3)) return ErrorQuoting(std::string(arguments[2]));
  if (is("log", 3)) {
    const auto& log = session.node->env.ports.log_of_clients;
    if (log) log(LogLevel::kWarn, fmt::format("DEBUG LOG: {}", arguments[2]));
    return Reply::Ok();
  }
  if (is("sleep", 3)) {
    // Inside of a transaction nobody has waited.
    if (std::exchange(session.has_slept, false) ||
        SleepOf(session, arguments) == Duration::zero()) {
      return Reply::Ok();
    }
    return Reply::Error("ERR DEBUG SLEEP is not possible inside a transaction");
  }
  return WrongSubcommand("DEBUG", arguments[1].substr(0, 128));
}

}  // namespace

std::span<const CommandSpec> DebugCommands() {
  static constexpr CommandSpec kCommands[] = {
      NodeCommand("debug", -2,
                  CommandFlag::kAdmin | CommandFlag::kNoScript | kAnyTime | CommandFlag::kAlone, {},
                  Debug, {.pauses_node = SleepOf}),
  };
  return kCommands;
}

}  // namespace seshat
