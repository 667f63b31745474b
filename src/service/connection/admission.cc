#include "connection/admission.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/clients/client_audit.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/resp/outcome_replies.h"

namespace seshat {
namespace {

constexpr char kOutOfMemory[] = "OOM command not allowed when used memory > 'maxmemory'.";

// For ACL LOG.
void NoteRefusal(const Session& session, std::string_view reason, std::string_view user,
                 std::string_view object) {
  session.node->clients.NoteRefusal(
      {.reason = reason,
       .context = session.multi.is_open() ? "multi" : "toplevel",
       .object = std::string(object),
       .user = std::string(user),
       .client = ClientInfoLine(*session.record, 0, session.node->env.Now())});
}

std::optional<Reply> DenialOf(const Session& session, const CommandSpec& spec,
                              Arguments arguments) {
  if (!session.IsAuthenticated() && !Has(spec.flags, CommandFlag::kNoAuth)) {
    return Reply::Error("NOAUTH Authentication required.");
  }
  if (session.user->MayDoEverything()) return std::nullopt;
  const std::shared_ptr<const UserRules> rules = session.user->rules();
  const std::optional<Denial> denial = rules->Check(spec, arguments);
  if (!denial) {
    return session.multi.is_open() ? std::nullopt : rules->DenialOfOtherKeys(spec, arguments);
  }
  NoteRefusal(session, denial->ReasonName(), session.user->name, denial->object);
  return ErrorQuoting("NOPERM " + denial->Message(session.user->name));
}

bool MayWrite(const CommandSpec& spec, Arguments arguments) {
  if (Has(spec.flags, CommandFlag::kAdmin)) return false;  // ACL SETUSER: no key
  if (!Has(spec.flags, CommandFlag::kWrite | CommandFlag::kMayReplicate)) return false;
  return spec.node.declares_no_writes == nullptr || !spec.node.declares_no_writes(arguments);
}

}  // namespace

Reply Reject(Session& session, const CommandSpec* spec, Reply why) {
  constexpr std::string_view kGenericCode = "ERR ";
  session.multi.Break();
  if (spec == nullptr || !spec->node.runs_queue) return why;
  session.EndTransaction();
  if (why.text.starts_with(kGenericCode)) why.text.erase(0, kGenericCode.size());
  return ExecAborted(why);
}

std::optional<Reply> RefusalOf(Session& session, const CommandSpec& spec, Arguments arguments) {
  MultiState& multi = session.multi;
  if (const Environment& env = session.node->env; spec.DependsOnLevel()) {
    if (auto known = env.commands.Resolve(arguments, env.Cluster()->feature_level); !known) {
      multi.Break();
      return env.Cluster()->IsBootstrapped() ? std::move(known).error() : NoStateReply(env);
    }
  }
  if (std::optional<Reply> denial = DenialOf(session, spec, arguments)) {
    return Reject(session, &spec, *std::move(denial));
  }
  // After MULTI any command may be queued, and the queue takes memory too.
  if (session.node->env.settings.IsOutOfMemory() &&
      (multi.is_open() ? !spec.node.ends_multi : Has(spec.flags, CommandFlag::kDenyOom))) {
    multi.Break();
    return Reply::Error(kOutOfMemory);
  }
  // With RESP2 a client that has subscribed could not tell replies from messages.
  if (session.version == RespVersion::kResp2 && session.IsSubscribed() &&
      !spec.node.runs_while_subscribed) {
    Reply why = Reply::Error(
        fmt::format("ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT "
                    "/ RESET are allowed in this context",
                    spec.full_name));
    return Reject(session, &spec, std::move(why));
  }
  if (multi.is_open() && spec.node.error_in_multi != nullptr)
    return Reply::Error(spec.node.error_in_multi);
  return std::nullopt;
}

std::optional<Reply> RefusalOfQueued(const Session& session) {
  const auto grows = [](const QueuedCommand& queued) {
    return Has(queued.spec->flags, CommandFlag::kDenyOom);
  };
  if (!session.node->env.settings.IsOutOfMemory() ||
      std::ranges::none_of(session.multi.commands(), grows)) {
    return std::nullopt;
  }
  return ExecAborted(Reply::Error(kOutOfMemory));
}

std::optional<Reply> DenialInExec(const Session& session, const QueuedCommand& queued) {
  if (session.user->MayDoEverything()) return std::nullopt;
  const std::shared_ptr<const UserRules> rules = session.user->rules();
  const std::optional<Denial> denial = rules->Check(*queued.spec, queued.arguments.view());
  if (!denial) return rules->DenialOfOtherKeys(*queued.spec, queued.arguments.view());
  NoteRefusal(session, denial->ReasonName(), session.user->name, denial->object);
  constexpr std::string_view kReasons[] = {
      "no permission to execute the command or subcommand",
      "no permission to touch the specified keys",
      "no permission to access one of the channels used as arguments"};
  return Reply::Error(
      fmt::format("NOPERM ACLs rules changed between the moment the transaction was accumulated "
                  "and the EXEC call. This command is no longer allowed for the following reason: "
                  "{}",
                  kReasons[static_cast<std::size_t>(denial->reason)]));
}

bool IsPaused(const Session& session, const CommandSpec& spec, Arguments arguments,
              MonotonicTime now) {
  const TrafficPause& pause = session.node->clients.pause;
  if (!pause.IsOn(now) || spec.node.ignores_pause) return false;
  if (pause.pauses_reads()) return true;
  if (!spec.node.runs_queue) return MayWrite(spec, arguments);
  return std::ranges::any_of(session.multi.commands(), [](const QueuedCommand& queued) {
    return MayWrite(*queued.spec, queued.arguments.view());
  });
}

bool Authenticate(Session& session, std::string_view command, std::string_view user,
                  std::string_view password) {
  std::shared_ptr<User> known = session.node->clients.users.Authenticate(user, password);
  if (known == nullptr) {
    NoteRefusal(session, "auth", user, command);
    AuditEvent event = AuditEventOf(*session.record, InLowerCase(command));
    // A name that no user has may be a password.
    event.user = session.node->clients.users.Find(user) != nullptr ? user : kAuditedUnknownUser;
    SetAuditedError(Reply::Error("WRONGPASS"), event);
    session.node->env.Audit(std::move(event));
    return false;
  }
  session.BecomeUser(std::move(known), true);
  return true;
}

Reply NoStateReply(const Environment& env) {
  if (!env.ports.cluster->GetAtAnyLevel()->IsBootstrapped()) return NotFoundedYet();
  return Reply::Error("LOADING Redis is loading the dataset in memory; not applied");
}

}  // namespace seshat
