// ACL and its subcommands. SETUSER and DELUSER run at the leader (script_runner.cc), as they change
// what all nodes share. Source: Redis 7.0.15, acl.c.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/hmac.h"
#include "seshat/base/integer_text.h"
#include "seshat/clients/owned_arguments.h"
#include "seshat/commands/command_inspection.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

Reply WhoAmI(Session& session, Arguments /*arguments*/) {
  return Reply::Bulk(session.user->name);
}

Reply ListNames(Session& session, Arguments /*arguments*/) {
  std::vector<Reply> names;
  for (const auto& user : session.node->clients.users.All())
    names.push_back(Reply::Bulk(user->name));
  return Reply::Array(std::move(names));
}

Reply List(Session& session, Arguments /*arguments*/) {
  std::vector<Reply> lines;
  for (const auto& user : session.node->clients.users.All()) {
    lines.push_back(Reply::Bulk(fmt::format("user {} {}", user->name, user->rules()->ToText())));
  }
  return Reply::Array(std::move(lines));
}

Reply WithSelector(const Selector& selector, Reply map = Reply::Map({})) {
  return MapReply({{"commands", selector.Commands()},
                   {"keys", selector.Keys()},
                   {"channels", selector.Channels()}},
                  std::move(map));
}

Reply GetUser(Session& session, Arguments arguments) {
  const std::shared_ptr<const User> user = session.node->clients.users.Find(arguments[2]);
  if (user == nullptr) return Reply::Null();
  const std::shared_ptr<const UserRules> rules = user->rules();
  std::vector<Reply> selectors;
  for (const Selector& selector : std::span(rules->selectors()).subspan(1)) {
    selectors.push_back(WithSelector(selector));
  }
  const Reply own = MapReply({{"flags", Reply::Set(BulkItems(rules->Flags()))},
                              {"passwords", Reply::Array(BulkItems(rules->passwords()))}});
  return MapReply({{"selectors", Reply::Array(std::move(selectors))}},
                  WithSelector(rules->selectors().front(), own));
}

Reply Categories(Session& /*session*/, Arguments arguments) {
  return arguments.size() > 3 ? WrongSubcommand("ACL", arguments[1])
                              : ListCategories(AllCommands(), arguments);
}

// ACL GENPASS [bits]
Reply MakePassword(Session& /*session*/, Arguments arguments) {
  constexpr std::int64_t kBitsMax = 4096;
  if (arguments.size() > 3) return WrongSubcommand("ACL", arguments[1]);
  const std::optional<std::int64_t> bits = arguments.size() == 3 ? ParseInteger(arguments[2]) : 256;
  if (!bits) return NotAnInteger();
  if (*bits <= 0 || *bits > kBitsMax) {
    return Reply::Error(
        fmt::format("ERR ACL GENPASS argument must be the number of bits for the output password, "
                    "a positive number up to {}",
                    kBitsMax));
  }
  std::string password = UnpredictableBytes(static_cast<std::size_t>(*bits + 3) / 4);
  for (char& digit : password) digit = "0123456789abcdef"[digit & 15];
  return Reply::Bulk(std::move(password));
}

// ACL LOG [count | RESET]
Reply Log(Session& session, Arguments arguments) {
  constexpr std::int64_t kUsual = 10;
  AccessLog& log = session.node->clients.access_log;
  if (arguments.size() > 3) return WrongSubcommand("ACL", arguments[1]);
  if (arguments.size() == 3 && EqualsIgnoringCase(arguments[2], "reset")) {
    log.Clear();
    return Reply::Ok();
  }
  const std::optional<std::int64_t> count =
      arguments.size() == 3 ? ParseInteger(arguments[2]) : kUsual;
  if (!count) return NotAnInteger();
  const UnixMillis now = session.node->env.ports.clock->WallNow();
  std::vector<Reply> entries;
  for (const RefusedAccess& refused :
       log.Newest(static_cast<std::size_t>(std::max(*count, std::int64_t{0})))) {
    const double age_seconds = static_cast<double>(now.value - refused.at.value) / 1000;
    entries.push_back(MapReply({{"count", IntegerReply(refused.count)},
                                {"reason", refused.reason},
                                {"context", refused.context},
                                {"object", refused.object},
                                {"username", refused.user},
                                {"age-seconds", Reply::Double(age_seconds)},
                                {"client-info", refused.client},
                                {"entry-id", IntegerReply(refused.id)},
                                {"timestamp-created", Reply::Integer(refused.first_at.value)},
                                {"timestamp-last-updated", Reply::Integer(refused.at.value)}}));
  }
  return Reply::Array(std::move(entries));
}

// ACL DRYRUN user command [argument ...]
Reply DryRun(Session& session, Arguments arguments) {
  const std::shared_ptr<const User> user = session.node->clients.users.Find(arguments[2]);
  if (user == nullptr) {
    return ErrorQuoting(fmt::format("ERR User '{}' not found", QuotableText(arguments[2])));
  }
  const Arguments call = arguments.subspan(3);
  const CommandSpec* spec = AllCommands().Find(call[0]);
  if (spec != nullptr && !spec->subcommands.empty() && call.size() > 1) {
    spec = AllCommands().FindByFullName(std::string(call[0]) + "|" + std::string(call[1]));
  }
  if (spec == nullptr) {
    return ErrorQuoting(fmt::format("ERR Command '{}' not found", QuotableText(call[0])));
  }
  if (!FitsArity(*spec, call.size())) return WrongArity(spec->full_name);
  const std::optional<Denial> denial = user->rules()->Check(*spec, call);
  return denial ? Reply::Bulk(denial->DetailedMessage(user->name)) : Reply::Ok();
}

// ACL LOAD and SAVE: as a Redis that has no file.
Reply HasNoFile(Session& /*session*/, Arguments /*arguments*/) {
  return Reply::Error(
      "ERR This Redis instance is not configured to use an ACL file. You may want to specify users "
      "via the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis "
      "configuration file set) in order to store users in the Redis configuration.");
}

std::string EncodeWithoutPasswords(const Session& /*session*/, int database, Arguments arguments) {
  const std::vector<std::string> hashed = WithoutPasswords(arguments);
  return EncodeClientCommand(database, std::vector<std::string_view>(hashed.begin(), hashed.end()));
}

// If the name is left out, a password takes its place.
std::string_view AuditedName(const AuditedCall& call, std::string_view name, bool is_created) {
  const bool exists = is_created || call.session->node->clients.users.Find(name) != nullptr;
  return exists && name.find_first_of("><#!") != 0 ? name : kAuditedUnknownUser;
}

std::string AuditedUsers(const AuditedCall& call) {
  std::string names;
  for (const std::string_view name : call.arguments.subspan(2)) {
    names.append(names.empty() ? "" : " ").append(AuditedName(call, name, /*is_created=*/false));
  }
  return names;
}

// If so, no password is out of place. The caller may lack all rights, so the work is bounded.
bool HasValidRules(const AuditedCall& call) {
  constexpr std::size_t kCheckedBytesMax = 4096;
  if (call.arguments.size() == 3 || !call.session->IsAuthenticated() ||
      call.arguments.size() + BytesOf(call.arguments) > kCheckedBytesMax) {
    return false;
  }
  const Users& users = call.session->node->clients.users;
  const std::shared_ptr<User> user = users.Find(call.arguments[2]);
  UserRules rules = *(user != nullptr ? user : users.default_user())->rules();
  if (user == nullptr) rules.Change(std::array<std::string_view, 1>{"reset"});
  return !rules.Change(call.arguments.subspan(3));
}

// Passwords, hashes, patterns and selectors show only their first character.
std::string AuditedRules(const AuditedCall& call) {
  const bool is_valid = call.has_succeeded || HasValidRules(call);
  std::string text(AuditedName(call, call.arguments[2], is_valid));
  if (!is_valid) return text;
  for (const std::string_view rule : call.arguments.subspan(3)) {
    const bool is_shown =
        rule == "~*" || rule == "&*" || rule.find_first_of("><#!~%&(") == std::string_view::npos;
    text += is_shown ? fmt::format(" {}", rule) : fmt::format(" {}...", rule.front());
  }
  return text;
}

}  // namespace

std::span<const CommandSpec> AclCommands() {
  constexpr auto kAnybody = kAnyTime | CommandFlag::kNoScript;
  constexpr auto kAdmin = kAnybody | CommandFlag::kAdmin;
  // What follows on the connection has to find what they have changed.
  constexpr auto kChanges =
      kAdmin | CommandFlag::kRunsScripts | CommandFlag::kAlone | CommandFlag::kAudited;

  static constexpr CommandSpec kAcl[] = {
      NodeCommand("acl|cat", -2, kAnybody, {}, Categories),
      NodeCommand("acl|deluser", -3, kChanges, {}, nullptr,
                  {.changes_users = true,
                   .before_log = &ScriptRunner::DeleteUsers,
                   .audited_object = AuditedUsers}),
      NodeCommand("acl|dryrun", -4, kAdmin, {}, DryRun, {.is_secret = SecretFrom<4>}),
      NodeCommand("acl|genpass", -2, kAnybody, {}, MakePassword),
      NodeCommand("acl|getuser", 3, kAdmin, {}, GetUser),
      NodeCommand("acl|help", 2, kAnyTime, {}, TellHelp),
      NodeCommand("acl|list", 2, kAdmin, {}, List),
      NodeCommand("acl|load", 2, kAdmin, {}, HasNoFile),
      NodeCommand("acl|log", -2, kAdmin, {}, Log),
      NodeCommand("acl|save", 2, kAdmin, {}, HasNoFile),
      NodeCommand("acl|setuser", -3, kChanges, {}, nullptr,
                  {.changes_users = true,
                   .is_secret = SecretFrom<2>,
                   .encode = EncodeWithoutPasswords,
                   .before_log = &ScriptRunner::SetUser,
                   .audited_object = AuditedRules}),
      NodeCommand("acl|users", 2, kAdmin, {}, ListNames),
      NodeCommand("acl|whoami", 2, kAnybody, {}, WhoAmI),
  };
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "acl", .arity = -2, .subcommands = kAcl},
  };
  return kCommands;
}

}  // namespace seshat
