// Commands about this node: COMMAND, SAVE, SHUTDOWN, ...
#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "handlers/node_commands.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/commands/command_inspection.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

Reply NoSnapshots() {
  return Reply::Error("ERR this node takes no snapshots");
}

Reply AlreadySaving() {
  return Reply::Error("ERR Background save already in progress");
}

// Answers when the snapshot is kept, however long that takes. Source: Redis 7.0.15, rdb.c.
Future<Reply> Save(const AsyncCall& call) {
  SnapshotKeeper* const snapshots = call.node->env.ports.snapshots;
  if (snapshots == nullptr) co_return NoSnapshots();
  if (snapshots->status().is_taking) co_return AlreadySaving();
  const Future<Status> taken;
  snapshots->CatchUpAndTake(call.calls.lane().Bind(PromiseOf(taken)));
  const Status kept = co_await taken;
  co_return kept ? Reply::Ok() : Reply::Error("ERR " + kept.error().message());
}

// As in Redis, SCHEDULE makes a difference only where something else is in the way, which does not
// happen here.
Reply BgSave(Session& session, Arguments arguments) {
  if (arguments.size() > 2 ||
      (arguments.size() == 2 && !EqualsIgnoringCase(arguments[1], "schedule")))
    return SyntaxError();
  SnapshotKeeper* const snapshots = session.node->env.ports.snapshots;
  if (snapshots == nullptr) return NoSnapshots();
  // What becomes of it is in the log and in INFO.
  if (!snapshots->CatchUpAndTake([](const Status&) {})) return AlreadySaving();
  return Reply::Simple("Background saving started");
}

// Redis makes its log shorter so; here a snapshot does.
Reply BgRewriteAof(Session& session, Arguments /*arguments*/) {
  Environment& env = session.node->env;
  if (env.ports.snapshots == nullptr) return NoSnapshots();
  if (env.ports.snapshots->CatchUpAndTake([](const Status&) {})) {
    return Reply::Simple("Background append only file rewriting started");
  }
  env.snapshot_is_scheduled = true;
  return Reply::Simple("Background append only file rewriting scheduled");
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
  session.node->env.ports.request_stop();
  session.close_after_reply = true;
  Reply nothing;
  nothing.type = Reply::Type::kNone;
  return nothing;
}

Reply TimeReply(std::int64_t ms) {
  return Reply::Array(
      {Reply::Bulk(std::to_string(ms / 1000)), Reply::Bulk(std::to_string(ms % 1000 * 1000))});
}

// Of the clock that lifetimes and EXPIREAT go by, where this node has a group.
Reply Time(Session& session, Arguments /*arguments*/) {
  const std::map<GroupId, GroupReplica> replicas = session.node->routing->router.Replicas();
  if (replicas.empty()) return TimeReply(session.node->env.ports.clock->WallNow().value);
  const GroupReplica& first = replicas.begin()->second;
  return TimeReply(
      ShiftTime(first.group->CurrentStamp(), first.info->hints.clock_offset_ms()).value);
}

Reply TimeInScript(ScriptCaller& caller, Arguments /*arguments*/) {
  return TimeReply(caller.now().value);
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
                         session.node->env.options.seshat_version + "\n");
}

constexpr auto kConnection = AclCategory::kConnection;

constexpr CommandSpec kCommandCommands[] = {
    NodeCommand("command|count", 2, kAnyTime, kConnection, Inspect<CountCommands>),
    NodeCommand("command|docs", -2, kAnyTime, kConnection, Inspect<DocumentCommands>),
    NodeCommand("command|getkeys", -4, kAnyTime, kConnection, Inspect<FindKeysOfCommand>,
                {.is_secret = SecretFrom<3>}),
    NodeCommand("command|getkeysandflags", -4, kAnyTime, kConnection,
                Inspect<FindKeysAndFlagsOfCommand>, {.is_secret = SecretFrom<3>}),
    NodeCommand("command|help", 2, kAnyTime, kConnection, Inspect<HelpWithSubcommands>),
    NodeCommand("command|info", -2, kAnyTime, kConnection, Inspect<DescribeCommands>),
    NodeCommand("command|list", -2, kAnyTime, kConnection, Inspect<ListCommands>),
};

}  // namespace

Reply TellHelp(Session& /*session*/, Arguments arguments) {
  return HelpWithSubcommands(AllCommands(), arguments);
}

std::span<const CommandSpec> ServerCommands() {
  constexpr auto kAdmin = CommandFlag::kAdmin | CommandFlag::kNoScript;
  static constexpr CommandSpec kCommands[] = {
      NodeCommand("bgrewriteaof", 1, kAdmin | CommandFlag::kAudited | CommandFlag::kNoAsyncLoading,
                  {}, BgRewriteAof),
      // What was written before it shall be in the snapshot.
      NodeCommand(
          "bgsave", -1,
          kAdmin | CommandFlag::kAudited | CommandFlag::kNoAsyncLoading | CommandFlag::kAlone, {},
          BgSave),
      {.full_name = "command",
       .arity = -1,
       .flags = kAnyTime,
       .categories = kConnection,
       .serve = Inspect<DescribeCommands>,
       .subcommands = kCommandCommands},
      NodeCommand("lolwut", -1, CommandFlag::kReadOnly | CommandFlag::kFast, {}, Lolwut),
      NodeCommand("save", 1,
                  kAdmin | CommandFlag::kAudited | CommandFlag::kNoAsyncLoading |
                      CommandFlag::kNoMulti | CommandFlag::kAlone,
                  {}, nullptr, {.serve_async = Save}),
      NodeCommand("shutdown", -1,
                  kAdmin | CommandFlag::kAudited | kAnyTime | CommandFlag::kNoMulti |
                      CommandFlag::kAllowBusy | CommandFlag::kAlone,
                  {}, Shutdown),
      NodeCommand("time", 1, kAnyTime | CommandFlag::kFast, {}, Time, {.in_script = TimeInScript}),
  };
  return kCommands;
}

const CommandTable& AllCommands() {
  static const CommandTable table([] {
    std::vector<std::span<const CommandSpec>> rows = DataCommands();
    rows.insert(
        rows.end(),
        {AclCommands(), ClientCommands(), ClusterCommands(), ConfigCommands(), ConnectionCommands(),
         DebugCommands(), InfoCommands(), LeaderCommands(), MemoryCommands(), ObservationCommands(),
         PubSubCommands(), ScriptCommands(), SentinelCommands(), ServerCommands(), SyncCommands(),
         MigrateCommands(), ObjectCommands()});
    return rows;
  }());
  return table;
}

}  // namespace seshat
