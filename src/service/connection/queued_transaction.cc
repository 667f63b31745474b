#include "connection/queued_transaction.h"

#include <array>
#include <optional>

#include "connection/admission.h"
#include "connection/permissions.h"
#include "handlers/node_commands.h"
#include "seshat/apply/data_command.h"
#include "seshat/scripting/script_text.h"

namespace seshat {
namespace {

// It stands for a command that the user may not run any more: its argument is the answer.
constexpr CommandSpec kDenied{.full_name = "denied",
                              .serve = [](Session& /*session*/, Arguments arguments) {
                                return Reply::Error(std::string(arguments[0]));
                              }};

// With several shards: see RecentScripts.
std::string EncodeScript(RecentScripts& recent, int database, std::string_view name,
                         Arguments arguments) {
  if (name == "script|flush") recent.Clear();
  if (name == "eval" || name == "eval_ro") {
    if (const Result<LuaScript> script = ReadScript(arguments[1])) recent.Add(*script);
  }
  const auto script = name.starts_with("evalsha") ? recent.Find(arguments[1]) : nullptr;
  if (script == nullptr) return EncodeClientCommand(database, arguments);
  std::vector<std::string_view> with_text(arguments.begin(), arguments.end());
  with_text[0] = name == "evalsha" ? "eval" : "eval_ro";
  with_text[1] = script->body;
  return EncodeClientCommand(database, with_text);
}

}  // namespace

std::string EncodeForShard(ServiceContext& context, int database, const CommandSpec& spec,
                           Arguments arguments) {
  if (!Has(spec.flags, CommandFlag::kRunsScripts)) return EncodeClientCommand(database, arguments);
  if (spec.full_name != "acl|setuser") {
    return context.ports.cluster->Get()->shards.size() == 1
               ? EncodeClientCommand(database, arguments)
               : EncodeScript(context.recent_scripts, database, spec.full_name, arguments);
  }
  const std::vector<std::string> hashed = WithoutPasswords(arguments);
  return EncodeClientCommand(database, std::vector<std::string_view>(hashed.begin(), hashed.end()));
}

QueuedTransaction EncodeQueued(const Session& session) {
  QueuedTransaction transaction;
  std::vector<std::string> commands;
  int database = session.database;
  for (std::size_t i = 0; i < session.queued.size(); ++i) {
    const QueuedCommand& queued = session.queued[i];
    const CommandSpec& spec = *queued.spec;
    const Arguments arguments = queued.arguments.view();
    std::optional<Reply> denial = DenialInExec(session, queued);
    if (!denial && spec.full_name == "ssubscribe") {  // Redis allows only the two older forms
      denial = Reply::Error("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");
    }
    if (denial) {
      transaction.own_commands.emplace_back(
          i, QueuedCommand{&kDenied, OwnedArguments(std::array{std::string_view(denial->text)})});
      transaction.only_reads = false;
      continue;
    }
    if (!IsForLog(spec)) {
      if (spec.full_name == "select") database = ParseDatabase(arguments[1]).value_or(database);
      transaction.own_commands.emplace_back(i, QueuedCommand{&spec, OwnedArguments(arguments)});
      transaction.only_reads = false;
      continue;
    }
    const bool runs_scripts = Has(spec.flags, CommandFlag::kRunsScripts);
    transaction.runs_scripts |= runs_scripts;
    transaction.only_reads &=
        !runs_scripts && !spec.IsWrite() && !Has(spec.flags, CommandFlag::kAlone);
    commands.push_back(EncodeForShard(*session.context, database, spec, arguments));
  }
  transaction.encoded = EncodeTransaction(session.watched.List(), commands);
  return transaction;
}

}  // namespace seshat
