// The rows of EVAL, SCRIPT, FCALL and FUNCTION, and what the client's node does for them. They run
// in script_runner.h. Source: Redis 7.0.15.
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/cross_shard/routing_stage.h"

namespace seshat {
namespace {

Reply RefuseDebugger(Session& /*session*/, Arguments /*arguments*/) {
  return Reply::Error("ERR there is no debugger for scripts");
}

// With several shards, the client's node keeps the scripts that EVAL brings (RecentScripts).
RecentScripts* RecentScriptsOf(const Session& session) {
  return session.node->env.Cluster()->shards.size() == 1 ? nullptr
                                                         : &session.node->scripts->recent();
}

std::string EncodeEval(const Session& session, int database, Arguments arguments) {
  if (RecentScripts* const recent = RecentScriptsOf(session)) {
    // The leader reports what is wrong with it.
    [[maybe_unused]] const auto added = recent->Add(arguments[1]);
  }
  return EncodeClientCommand(database, arguments);
}

template <bool kIsReadOnly>
std::string EncodeEvalSha(const Session& session, int database, Arguments arguments) {
  RecentScripts* const recent = RecentScriptsOf(session);
  const auto script = recent == nullptr ? nullptr : recent->Find(arguments[1]);
  if (script == nullptr) return EncodeClientCommand(database, arguments);
  std::vector<std::string_view> with_text(arguments.begin(), arguments.end());
  with_text[0] = kIsReadOnly ? "eval_ro" : "eval";
  with_text[1] = script->body;
  return EncodeClientCommand(database, with_text);
}

std::string EncodeScriptFlush(const Session& session, int database, Arguments arguments) {
  if (RecentScripts* const recent = RecentScriptsOf(session)) recent->Clear();
  return EncodeClientCommand(database, arguments);
}

// To the reply of SCRIPT EXISTS.
Reply AddRecentScripts(Session& session, Arguments arguments, Reply found) {
  const RecentScripts* const recent = RecentScriptsOf(session);
  for (std::size_t i = 0; recent != nullptr && i < found.items.size(); ++i) {
    if (recent->Find(arguments[i + 2]) != nullptr) found.items[i] = Reply::Integer(1);
  }
  return found;
}

bool DeclaresNoWrites(Arguments arguments) {
  const Result<LuaScript> script = ReadScript(arguments[1]);
  return script && script->flags.no_writes;
}

// FUNCTION STATS must not wait behind the script that it is about.
Future<Reply> ServeFunctionStats(const AsyncCall& call) {
  const Environment& env = call.calls.env();
  std::vector<Future<std::optional<NodeAnswer>>> answers;
  const std::shared_ptr<const ClusterState> cluster = env.Cluster();
  for (const ClusterMember& member : cluster->members) {
    call.calls.routing().Ask(member.id, {.wants_script = true},
                             call.calls.lane().Bind(PromiseOf(answers.emplace_back())));
  }
  for (const auto& future : answers) {
    const std::optional<NodeAnswer> answer = co_await future;
    if (answer && answer->script && answer->script->duration >= env.settings.BusyThreshold()) {
      co_return ScriptStatistics(*answer->script);
    }
  }
  co_return co_await RouteCommand(call.calls, call.client, 0, call.command.arguments.view());
}

// 1 if it has killed one, BUSY if the node is busy with the other kind, else 0.
template <ScriptKind kKind>
Reply KillOnNode(Routing& routing, Arguments /*arguments*/) {
  if (routing.clients.running_script.Kill(kKind)) return Reply::Integer(1);
  const std::optional<Reply> busy = routing.clients.BusyReply();
  return busy && *busy != ScriptBusy(kKind) ? *busy : Reply::Integer(0);
}

Reply CombineKills(std::span<const Reply> replies) {
  if (std::ranges::count(replies, 1, &Reply::integer) > 0) return Reply::Ok();
  const auto busy = std::ranges::find_if(replies, &Reply::IsError);
  return busy != replies.end() ? *busy : Reply::Error("NOTBUSY No scripts in execution right now.");
}

template <ScriptKind kKind>
constexpr CommandSpec KillRow(std::string_view name) {
  return NodeCommand(name, 2,
                     CommandFlag::kNoScript | CommandFlag::kAllowBusy | CommandFlag::kAlone,
                     AclCategory::kScripting, nullptr,
                     {.on_each_node = KillOnNode<kKind>, .combine = CombineKills});
}

// A command that the ScriptRunner runs. Those that call a script have keys.
constexpr CommandSpec RunnerRow(std::string_view name, int arity, CommandFlag flags,
                                Reply (ScriptRunner::*run)(Arguments), NodePolicy policy = {}) {
  policy.before_log = run;
  CommandSpec spec =
      NodeCommand(name, arity, flags | CommandFlag::kNoScript | CommandFlag::kRunsScripts,
                  AclCategory::kScripting, nullptr, policy);
  if (Has(flags, CommandFlag::kMovableKeys)) spec.keys.count_at = 2;
  return spec;
}

}  // namespace

std::span<const CommandSpec> ScriptCommands() {
  using Runner = ScriptRunner;
  constexpr auto kGrows = CommandFlag::kWrite | CommandFlag::kDenyOom;
  constexpr auto kCalls = CommandFlag::kStale | CommandFlag::kMovableKeys;
  constexpr auto kMayWrite = kCalls | CommandFlag::kMayReplicate;
  constexpr auto kReads = kCalls | CommandFlag::kReadOnly;
  constexpr auto kScripting = AclCategory::kScripting;

  static constexpr CommandSpec kFunction[] = {
      RunnerRow("function|delete", 3, CommandFlag::kWrite | CommandFlag::kAudited,
                &Runner::DeleteLibrary),
      RunnerRow("function|dump", 2, {}, &Runner::DumpLibraries),
      RunnerRow("function|flush", -2, CommandFlag::kWrite | CommandFlag::kAudited,
                &Runner::FlushLibraries),
      NodeCommand("function|help", 2, kAnyTime, kScripting, TellHelp),
      KillRow<ScriptKind::kFunction>("function|kill"),
      RunnerRow("function|list", -2, {}, &Runner::ListLibraries),
      RunnerRow("function|load", -3, kGrows, &Runner::LoadLibrary),
      RunnerRow("function|restore", -3, kGrows | CommandFlag::kAudited, &Runner::RestoreLibraries),
      RunnerRow("function|stats", 2, CommandFlag::kAllowBusy | CommandFlag::kAlone,
                &Runner::CountFunctions, {.serve_async = ServeFunctionStats}),
  };
  static constexpr CommandSpec kScript[] = {
      NodeCommand("script|debug", 3, CommandFlag::kNoScript, kScripting, RefuseDebugger),
      RunnerRow("script|exists", -3, CommandFlag::kAlone, &Runner::FindScripts,
                {.amend = AddRecentScripts}),
      RunnerRow("script|flush", -2, CommandFlag::kAudited, &Runner::FlushScripts,
                {.encode = EncodeScriptFlush}),
      NodeCommand("script|help", 2, kAnyTime, kScripting, TellHelp),
      KillRow<ScriptKind::kScript>("script|kill"),
      RunnerRow("script|load", 3, CommandFlag::kStale, &Runner::LoadScript),
  };
  static constexpr CommandSpec kCommands[] = {
      RunnerRow("eval", -3, kMayWrite, &Runner::Eval,
                {.declares_no_writes = DeclaresNoWrites, .encode = EncodeEval}),
      RunnerRow("eval_ro", -3, kReads, &Runner::Eval, {.encode = EncodeEval}),
      RunnerRow("evalsha", -3, kMayWrite, &Runner::EvalSha, {.encode = EncodeEvalSha<false>}),
      RunnerRow("evalsha_ro", -3, kReads, &Runner::EvalSha, {.encode = EncodeEvalSha<true>}),
      RunnerRow("fcall", -3, kMayWrite, &Runner::CallFunction),
      RunnerRow("fcall_ro", -3, kReads, &Runner::CallFunction),
      {.full_name = "function", .arity = -2, .subcommands = kFunction},
      {.full_name = "script", .arity = -2, .subcommands = kScript},
  };
  return kCommands;
}

}  // namespace seshat
