#include "connection/admission.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <initializer_list>
#include <string_view>

#include "connection/permissions.h"
#include "scripts/remote_scripts.h"
#include "seshat/base/ascii_case.h"
#include "seshat/commands/command_table.h"
#include "seshat/replica/outcome_replies.h"
#include "seshat/scripting/script_text.h"

namespace seshat {
namespace {

constexpr char kOutOfMemory[] = "OOM command not allowed when used memory > 'maxmemory'.";

bool IsOneOf(std::initializer_list<std::string_view> names, const CommandSpec& spec) {
  return std::ranges::find(names, spec.full_name) != names.end();
}

// Between MULTI and EXEC everything that might be queued is refused: the queue takes memory, too.
// Source: Redis 7.0.15, processCommand.
bool NeedsMemory(const CommandSpec& spec, bool in_transaction) {
  if (!in_transaction) return Has(spec.flags, CommandFlag::kDenyOom);
  return !IsOneOf({"exec", "discard", "quit", "reset"}, spec);
}

// With RESP2 a client that has subscribed could not tell replies from messages.
bool RunsWhileSubscribed(const CommandSpec& spec) {
  return spec.full_name.ends_with("subscribe") || IsOneOf({"ping", "quit", "reset"}, spec);
}

}  // namespace

bool RunsInMulti(const CommandSpec& spec) {
  return IsOneOf({"exec", "discard", "multi", "watch", "quit", "reset"}, spec);
}

bool BlocksOnStream(const CommandSpec& spec, Arguments arguments) {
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

bool IsSureToWait(const CommandSpec& spec, Arguments arguments) {
  return BlocksOnStream(spec, arguments) && arguments.back() == "$" &&
         KeysOf(spec, arguments).size() == 1;
}

bool MayWrite(const CommandSpec& spec, Arguments arguments) {
  if (Has(spec.flags, CommandFlag::kAdmin)) return false;  // ACL SETUSER: no key
  if (!Has(spec.flags, CommandFlag::kRunsScripts)) {
    return Has(spec.flags, CommandFlag::kWrite | CommandFlag::kMayReplicate);
  }
  if (Has(spec.flags, CommandFlag::kReadOnly)) return false;
  if (spec.full_name != "eval") return true;
  const Result<LuaScript> script = ReadScript(arguments[1]);
  return !script || !script->flags.no_writes;
}

Duration BusyThreshold(const ServiceContext& context) {
  constexpr std::uint64_t kMsMax = std::uint64_t{1} << 40;  // fits in nanoseconds
  return std::chrono::milliseconds(
      std::min(context.settings.busy_after_ms.load(std::memory_order_relaxed), kMsMax));
}

std::optional<Reply> LocalBusyReply(const ServiceContext& context) {
  if (!context.running_script.runs()) return std::nullopt;  // before each command: ask no clock
  return context.running_script.BusyReply(context.ports.clock->Now(), BusyThreshold(context));
}

std::optional<Reply> BusyReply(const ServiceContext& context) {
  if (const auto remote = context.remote_scripts->FindBusy()) return ScriptBusy(remote->kind);
  return LocalBusyReply(context);
}

std::optional<Reply> BusyStatistics(const ServiceContext& context) {
  if (const auto remote = context.remote_scripts->FindBusy()) return ScriptStatistics(*remote);
  const auto local = context.running_script.Describe(context.ports.clock->Now());
  if (!local || local->duration < BusyThreshold(context)) return std::nullopt;
  return ScriptStatistics(*local);
}

std::optional<Reply> RefusalOf(Session& session, const CommandSpec& spec, Arguments arguments) {
  if (!Has(spec.flags, CommandFlag::kAllowBusy)) {
    if (std::optional<Reply> busy = BusyReply(*session.context)) {
      session.is_transaction_broken = session.in_transaction;
      return busy;
    }
  }
  if (!session.IsAuthenticated() && !Has(spec.flags, CommandFlag::kNoAuth)) {
    return Reply::Error("NOAUTH Authentication required.");
  }
  if (std::optional<Reply> denial = DenialOf(session, spec, arguments)) {
    session.is_transaction_broken = session.in_transaction;
    if (spec.full_name != "exec") return denial;
    session.EndTransaction();
    return ExecAborted(*denial);
  }
  if (session.context->settings.IsOutOfMemory() && NeedsMemory(spec, session.in_transaction)) {
    session.is_transaction_broken = session.in_transaction;
    return Reply::Error(kOutOfMemory);
  }
  if (session.version == RespVersion::kResp2 && session.IsSubscribed() &&
      !RunsWhileSubscribed(spec)) {
    return Reply::Error(
        fmt::format("ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT "
                    "/ RESET are allowed in this context",
                    spec.full_name));
  }
  if (session.in_transaction && spec.full_name == "watch") {
    return Reply::Error("ERR WATCH inside MULTI is not allowed");
  }
  return std::nullopt;
}

std::optional<Reply> RefusalOfQueued(const Session& session) {
  if (const std::optional<Reply> busy = BusyReply(*session.context)) {
    return ExecAborted(*busy);
  }
  const auto grows = [](const QueuedCommand& queued) { return NeedsMemory(*queued.spec, false); };
  if (!session.context->settings.IsOutOfMemory() || std::ranges::none_of(session.queued, grows)) {
    return std::nullopt;
  }
  return ExecAborted(Reply::Error(kOutOfMemory));
}

}  // namespace seshat
