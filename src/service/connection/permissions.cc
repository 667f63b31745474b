#include "connection/permissions.h"

#include <fmt/format.h>

#include <string>
#include <utility>

#include "seshat/base/ascii_case.h"

namespace seshat {
namespace {

constexpr std::string_view kTopLevel = "toplevel";
constexpr std::string_view kMulti = "multi";

void Note(ServiceContext& context, RefusedAccess refused) {
  refused.at = context.ports.clock->WallNow();
  context.access_log.Add(std::move(refused), context.settings.access_log_entries.load());
}

void Note(const Session& session, std::string_view reason, std::string_view context,
          std::string_view user, std::string_view object) {
  const MonotonicTime now = session.context->ports.clock->Now();
  Note(*session.context, {.reason = reason,
                          .context = context,
                          .object = std::string(object),
                          .user = std::string(user),
                          .client = ClientInfoLine(*session.record, 0, now)});
}

std::string_view ReasonOf(const Denial& denial) {
  if (denial.reason == Denial::Reason::kCommand) return "command";
  return denial.reason == Denial::Reason::kKey ? "key" : "channel";
}

// Of a command that reads keys that are not among its arguments: it takes the right to read all.
std::optional<Reply> DenialOfOtherKeys(const UserRules& rules, const CommandSpec& spec,
                                       Arguments arguments) {
  if (spec.full_name == "seshat.range" && !rules.MayReadOtherKeys(spec, arguments)) {
    return Reply::Error("NOPERM SESHAT.RANGE needs the permission to read all keys");
  }
  if (spec.full_name != "sort" && spec.full_name != "sort_ro") return std::nullopt;
  for (std::size_t i = 2; i + 1 < arguments.size(); ++i) {
    const auto is = [&](std::string_view word) { return EqualsIgnoringCase(arguments[i], word); };
    const bool reads_others = is("get") || (is("by") && arguments[i + 1].contains('*'));
    if (reads_others && !rules.MayReadOtherKeys(spec, arguments)) {
      return Reply::Error(
          fmt::format("ERR {} option of SORT denied due to insufficient ACL permissions.",
                      is("get") ? "GET" : "BY"));
    }
    if (is("get") || is("by") || is("store")) {
      ++i;
    } else if (is("limit")) {
      i += 2;
    }
  }
  return std::nullopt;
}

}  // namespace

std::optional<Reply> DenialOf(const Session& session, const CommandSpec& spec,
                              Arguments arguments) {
  if (session.user->MayDoEverything()) return std::nullopt;
  const std::shared_ptr<const UserRules> rules = session.user->rules();
  const std::optional<Denial> denial = rules->Check(spec, arguments);
  if (!denial) {
    return session.in_transaction ? std::nullopt : DenialOfOtherKeys(*rules, spec, arguments);
  }
  Note(session, ReasonOf(*denial), session.in_transaction ? kMulti : kTopLevel, session.user->name,
       denial->object);
  constexpr std::string_view kNoPermission = "NOPERM this user has no permissions to ";
  if (denial->reason == Denial::Reason::kCommand) {
    return Reply::Error(fmt::format("{}run the '{}' command", kNoPermission, spec.full_name));
  }
  return Reply::Error(
      fmt::format("{}access one of the {}s used as arguments", kNoPermission, ReasonOf(*denial)));
}

std::optional<Reply> DenialInExec(const Session& session, const QueuedCommand& queued) {
  if (session.user->MayDoEverything()) return std::nullopt;
  const std::shared_ptr<const UserRules> rules = session.user->rules();
  const std::optional<Denial> denial = rules->Check(*queued.spec, queued.arguments.view());
  if (!denial) return DenialOfOtherKeys(*rules, *queued.spec, queued.arguments.view());
  Note(session, ReasonOf(*denial), kMulti, session.user->name, denial->object);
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

std::optional<Reply> DenialInScript(ServiceContext& context, const User* user,
                                    const CommandSpec& spec, Arguments arguments) {
  // What no script may call is refused to all.
  const bool may_call = user == nullptr || user->MayDoEverything();
  if (may_call || Has(spec.flags, CommandFlag::kNoScript)) return std::nullopt;
  const std::shared_ptr<const UserRules> rules = user->rules();
  const std::optional<Denial> denial = rules->Check(spec, arguments);
  if (!denial) return DenialOfOtherKeys(*rules, spec, arguments);
  Note(context, {.reason = ReasonOf(*denial),
                 .context = "lua",
                 .object = std::string(denial->object),
                 .user = user->name});
  constexpr std::string_view kReasons[] = {
      "can't run this command or subcommand",
      "can't access at least one of the keys mentioned in the command arguments",
      "can't publish to the channel mentioned in the command"};
  return Reply::Error(fmt::format("ERR The user executing the script {}",
                                  kReasons[static_cast<std::size_t>(denial->reason)]));
}

bool Authenticate(Session& session, std::string_view command, std::string_view user,
                  std::string_view password) {
  std::shared_ptr<User> known = session.context->users.Authenticate(user, password);
  if (known == nullptr) {
    Note(session, "auth", session.in_transaction ? kMulti : kTopLevel, user, command);
    return false;
  }
  session.BecomeUser(std::move(known), true);
  return true;
}

}  // namespace seshat
