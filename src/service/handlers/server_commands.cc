// Commands about this node: INFO, CONFIG, COMMAND, BGSAVE, ... and WAIT, which the leader answers.
#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "connection/session.h"
#include "handlers/config_report.h"
#include "handlers/info_report.h"
#include "handlers/node_commands.h"
#include "handlers/replication_report.h"
#include "handlers/snapshot_commands.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/commands/command_inspection.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

Reply Info(Session& session, Arguments arguments) {
  return ExecuteInfo(arguments, *session.context);
}

Reply ConfigGet(Session& session, Arguments arguments) {
  return ExecuteConfigGet(arguments, *session.context);
}

Reply ConfigSet(Session& session, Arguments arguments) {
  return ExecuteConfigSet(arguments, *session.context);
}

// With SCHEDULE too: as in Redis that makes a difference only where something else is in the way,
// which does not happen here.
Reply BgSave(Session& session, Arguments arguments) {
  if (arguments.size() > 2 ||
      (arguments.size() == 2 && !EqualsIgnoringCase(arguments[1], "schedule"))) {
    return SyntaxError();
  }
  return ExecuteBgSave(*session.context);
}

// Redis makes its log shorter so; here a snapshot does.
Reply BgRewriteAof(Session& session, Arguments /*arguments*/) {
  const Reply reply = ExecuteBgSave(*session.context);
  return reply.IsError() ? reply : Reply::Simple("Background append only file rewriting started");
}

Reply ResetStatistics(Session& session, Arguments /*arguments*/) {
  session.context->metrics.Reset();
  for (const auto& [group, replica] : session.context->router.Replicas()) {
    replica.info->keys_expired.store(0, std::memory_order_relaxed);
    replica.info->lookups.hits.store(0, std::memory_order_relaxed);
    replica.info->lookups.misses.store(0, std::memory_order_relaxed);
  }
  return Reply::Ok();
}

Reply LastSave(Session& session, Arguments /*arguments*/) {
  return ExecuteLastSave(*session.context);
}

// Everything that was acknowledged is on the disk, so it makes no difference whether to save, to
// hurry or to force.
Reply Shutdown(Session& session, Arguments arguments) {
  constexpr std::string_view kWords[] = {"abort", "force", "nosave", "now", "save"};
  std::set<std::string_view> options;
  for (std::string_view option : arguments.subspan(1)) {
    const auto* const word = std::ranges::find_if(
        kWords, [&](std::string_view name) { return EqualsIgnoringCase(name, option); });
    if (word == std::end(kWords)) return SyntaxError();
    options.insert(*word);
  }
  const bool aborts = options.contains("abort");
  if ((aborts && options.size() > 1) || (options.contains("nosave") && options.contains("save"))) {
    return SyntaxError();
  }
  if (aborts) return Reply::Error("ERR No shutdown in progress.");
  session.context->ports.request_stop();
  session.close_after_reply = true;
  Reply nothing;
  nothing.type = Reply::Type::kNone;
  return nothing;
}

Reply TellRole(Session& session, Arguments /*arguments*/) {
  return ExecuteRole(*session.context);
}

// Of the clock that lifetimes and EXPIREAT go by, where this node has a group.
Reply Time(Session& session, Arguments /*arguments*/) {
  const std::map<GroupId, GroupReplica> replicas = session.context->router.Replicas();
  const std::int64_t now_ms = replicas.empty()
                                  ? session.context->ports.clock->WallNow().value
                                  : replicas.begin()->second.group->CurrentStamp().value;
  return Reply::Array({Reply::Bulk(std::to_string(now_ms / 1000)),
                       Reply::Bulk(std::to_string(now_ms % 1000 * 1000))});
}

template <Reply (*kInspect)(const CommandTable&, Arguments)>
Reply Inspect(Session& /*session*/, Arguments arguments) {
  return kInspect(AllCommands(), arguments);
}

// LOLWUT [VERSION n]. There is one drawing, whatever version is asked for: Seshat's emblem, a
// flower of seven petals below a pair of horns.
Reply Lolwut(Session& session, Arguments arguments) {
  if (arguments.size() > 2 && EqualsIgnoringCase(arguments[1], "version") &&
      !ParseInteger(arguments[2])) {
    return NotAnInteger();
  }
  constexpr std::string_view kEmblem = R"(
       .-"""""-.
      /         \

          \ | /
         -- o --
           / \
            |
            |

  Seshat counts the years, and loses none.

)";
  return Reply::Verbatim(std::string(kEmblem.substr(1)) + "Seshat ver. " +
                         session.context->options.seshat_version + "\n");
}

constexpr auto kAnyTime = CommandFlag::kLoading | CommandFlag::kStale;
constexpr auto kConnection = AclCategory::kConnection;

constexpr CommandSpec kCommandCommands[] = {
    {"command|count", 2, kAnyTime, kConnection, {}, nullptr, Inspect<CountCommands>},
    {"command|docs", -2, kAnyTime, kConnection, {}, nullptr, Inspect<DocumentCommands>},
    {"command|getkeys", -4, kAnyTime, kConnection, {}, nullptr, Inspect<FindKeysOfCommand>},
    {"command|getkeysandflags",
     -4,
     kAnyTime,
     kConnection,
     {},
     nullptr,
     Inspect<FindKeysAndFlagsOfCommand>},
    {"command|help", 2, kAnyTime, kConnection, {}, nullptr, Inspect<HelpWithSubcommands>},
    {"command|info", -2, kAnyTime, kConnection, {}, nullptr, Inspect<DescribeCommands>},
    {"command|list", -2, kAnyTime, kConnection, {}, nullptr, Inspect<ListCommands>},
};

}  // namespace

Reply TellHelp(Session& /*session*/, Arguments arguments) {
  return HelpWithSubcommands(AllCommands(), arguments);
}

std::span<const CommandSpec> ServerCommands() {
  constexpr auto kAdmin = CommandFlag::kAdmin | CommandFlag::kNoScript;

  constexpr auto kOperators = AclCategory::kAdmin | AclCategory::kDangerous;
  static constexpr CommandSpec kConfigCommands[] = {
      {"config|get", -3, kAdmin | kAnyTime, {}, {}, nullptr, ConfigGet},
      {"config|help", 2, kAnyTime, {}, {}, nullptr, TellHelp},
      {"config|resetstat", 2, kAdmin | kAnyTime, {}, {}, nullptr, ResetStatistics},
      {"config|rewrite", 2, kAdmin | kAnyTime | CommandFlag::kNoMulti | CommandFlag::kAlone},
      {"config|set", -4, kAdmin | kAnyTime, {}, {}, nullptr, ConfigSet},
  };

  static constexpr CommandSpec kCommands[] = {
      {"bgrewriteaof", 1, kAdmin | CommandFlag::kNoAsyncLoading, {}, {}, nullptr, BgRewriteAof},
      // What was written before it shall be in the snapshot.
      {"bgsave",
       -1,
       kAdmin | CommandFlag::kNoAsyncLoading | CommandFlag::kAlone,
       {},
       {},
       nullptr,
       BgSave},
      {.full_name = "command",
       .arity = -1,
       .flags = kAnyTime,
       .categories = kConnection,
       .serve = Inspect<DescribeCommands>,
       .subcommands = kCommandCommands},
      {.full_name = "config", .arity = -2, .subcommands = kConfigCommands},
      {"info", -1, kAnyTime, AclCategory::kDangerous, {}, nullptr, Info},
      {"lastsave", 1, kAnyTime | CommandFlag::kFast, kOperators, {}, nullptr, LastSave},
      {"lolwut", -1, CommandFlag::kReadOnly | CommandFlag::kFast, {}, {}, nullptr, Lolwut},
      {"role",
       1,
       kAnyTime | CommandFlag::kNoScript | CommandFlag::kFast,
       kOperators,
       {},
       nullptr,
       TellRole},
      {"save", 1,
       kAdmin | CommandFlag::kNoAsyncLoading | CommandFlag::kNoMulti | CommandFlag::kAlone},
      {"shutdown",
       -1,
       kAdmin | kAnyTime | CommandFlag::kNoMulti | CommandFlag::kAllowBusy | CommandFlag::kAlone,
       {},
       {},
       nullptr,
       Shutdown},
      {"time", 1, kAnyTime | CommandFlag::kFast, {}, {}, nullptr, Time},
      {"wait", 3, CommandFlag::kNoScript | CommandFlag::kAsksLeader, AclCategory::kConnection},
  };
  return kCommands;
}

const CommandTable& AllCommands() {
  static const CommandTable table([] {
    std::vector<std::span<const CommandSpec>> rows = DataCommands();
    rows.insert(rows.end(),
                {AclCommands(), ClientCommands(), ClusterCommands(), ConnectionCommands(),
                 DebugCommands(), MemoryCommands(), ObservationCommands(), PubSubCommands(),
                 ScriptCommands(), ServerCommands()});
    return rows;
  }());
  return table;
}

}  // namespace seshat
