// Commands about the connection itself: PING, AUTH, HELLO, SELECT, MULTI, ...
// Source: Redis 7.0.15, networking.c, multi.c and acl.c for the words of its replies.

#include <fmt/format.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "connection/admission.h"
#include "handlers/node_commands.h"
#include "handlers/replication_report.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/routing/sentinel_watch.h"

namespace seshat {
namespace {

constexpr std::string_view kWrongPassword =
    "WRONGPASS invalid username-password pair or user is disabled.";

Reply Auth(Session& session, Arguments arguments) {
  if (arguments.size() > 3) return SyntaxError();
  if (arguments.size() == 2 &&
      session.node->clients.users.default_user()->rules()->needs_no_password()) {
    return Reply::Error(
        "ERR AUTH <password> called without any password configured for the default user. Are you "
        "sure your configuration is correct?");
  }
  const std::string_view user = arguments.size() == 3 ? arguments[1] : kDefaultUser;
  if (!Authenticate(session, arguments[0], user, arguments.back())) {
    return Reply::Error(std::string(kWrongPassword));
  }
  return Reply::Ok();
}

Reply HelloReply(const Session& session) {
  return MapReply({{"server", "redis"},
                   {"version", kShownRedisVersion},
                   {"proto", Reply::Integer(static_cast<int>(session.version))},
                   {"id", IntegerReply(session.record->id)},
                   {"mode", session.ModeName()},
                   {"role", TakeReplicationPicture(*session.node).master ? "replica" : "master"},
                   {"modules", Reply::Array({})}});
}

// HELLO [protover [AUTH username password] [SETNAME clientname]]
Reply Hello(Session& session, Arguments arguments) {
  RespVersion version = session.version;
  if (arguments.size() > 1) {
    const std::optional<std::int64_t> number = ParseInteger(arguments[1]);
    if (!number.has_value()) {
      return Reply::Error("ERR Protocol version is not an integer or out of range");
    }
    if (*number != 2 && *number != 3) return Reply::Error("NOPROTO unsupported protocol version");
    version = *number == 3 ? RespVersion::kResp3 : RespVersion::kResp2;
  }
  std::optional<std::string_view> name;
  for (OptionCursor cursor(arguments, 2); !cursor.empty();) {
    if (cursor.Take("auth", 2)) {
      const Arguments login = cursor.Next(2);
      if (!Authenticate(session, arguments[0], login[0], login[1])) {
        return Reply::Error(std::string(kWrongPassword));
      }
    } else if (cursor.Take("setname", 1)) {
      name = cursor.Next();
    } else {
      return ErrorQuoting(fmt::format("ERR Syntax error in HELLO option '{}'", cursor.Next()));
    }
  }
  if (!session.IsAuthenticated()) {
    return Reply::Error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
        "AUTH <user> <pass> option can be used to authenticate the client and select the RESP "
        "protocol version at the same time");
  }
  // Lettuce asks the next Sentinel only if the handshake fails, and redis-py only after this code.
  if (session.node->sentinel != nullptr && !session.has_sent_commands &&
      session.node->sentinel->Look().is_down) {
    return Reply::Error("LOADING this node knows no leader; ask another Sentinel");
  }
  if (name.has_value()) {
    if (Reply reply = SetClientName(*name, session); reply.IsError()) return reply;
  }
  session.version = version;
  session.record->resp_version.store(static_cast<int>(version), std::memory_order_relaxed);
  return HelloReply(session);
}

Reply Reset(Session& session, Arguments /*arguments*/) {
  session.version = RespVersion::kResp2;
  session.record->resp_version.store(2, std::memory_order_relaxed);
  session.record->read_only.store(false, std::memory_order_relaxed);
  session.record->no_evict.store(false, std::memory_order_relaxed);
  session.record->no_touch.store(false, std::memory_order_relaxed);
  session.record->SetName("");
  session.SelectDatabase(0);
  session.EndTransaction();
  session.EndSubscriptions();
  session.EndTracking();
  session.EndMonitoring();
  session.replies_to_drop = 0;
  session.redirects.reset();
  session.orders_by_key.reset();
  return Reply::Simple("RESET");
}

template <typename Caller>
Reply Select(Caller& caller, Arguments arguments) {
  const std::expected<int, Reply> database = ParseDatabase(arguments[1]);
  if (!database) return database.error();
  caller.SelectDatabase(*database);
  return Reply::Ok();
}

Reply Multi(Session& session, Arguments /*arguments*/) {
  if (session.multi.is_open()) return Reply::Error("ERR MULTI calls can not be nested");
  session.multi.Begin();
  return Reply::Ok();
}

Reply Discard(Session& session, Arguments /*arguments*/) {
  if (!session.multi.is_open()) return Reply::Error("ERR DISCARD without MULTI");
  session.EndTransaction();
  return Reply::Ok();
}

Reply Unwatch(Session& session, Arguments /*arguments*/) {
  session.multi.watched.clear();
  return Reply::Ok();
}

template <typename Caller>
Reply Pong(Caller& /*caller*/, Arguments arguments) {
  return arguments.size() == 1 ? Reply::Simple("PONG") : Reply::Bulk(std::string(arguments[1]));
}

Reply Ping(Session& session, Arguments arguments) {
  if (arguments.size() > 2) return WrongArity("ping");
  if (session.IsSubscribed() && session.version == RespVersion::kResp2) {
    const std::string_view text = arguments.size() == 2 ? arguments[1] : "";
    return Reply::Array({Reply::Bulk("pong"), Reply::Bulk(std::string(text))});
  }
  return Pong(session, arguments);
}

template <typename Caller>
Reply Echo(Caller& /*caller*/, Arguments arguments) {
  return Reply::Bulk(std::string(arguments[1]));
}

Reply Quit(Session& session, Arguments /*arguments*/) {
  session.close_after_reply = true;
  return Reply::Ok();
}

// Any node serves any client, so these change nothing but what CLIENT LIST shows.
template <bool kIsReadOnly>
Reply SetReadOnly(Session& session, Arguments /*arguments*/) {
  session.record->read_only.store(kIsReadOnly, std::memory_order_relaxed);
  return Reply::Ok();
}

Reply Asking(Session& /*session*/, Arguments /*arguments*/) {
  return Reply::Ok();
}

std::vector<std::string_view> UserOfAuth(Arguments arguments) {
  return {arguments.size() > 2 ? arguments[1] : kDefaultUser};
}

std::vector<std::string_view> UsersOfHello(Arguments arguments) {
  std::vector<std::string_view> users;
  for (std::size_t i = 2; i + 2 < arguments.size(); ++i) {
    if (EqualsIgnoringCase(arguments[i], "auth")) users.push_back(arguments[i + 1]);
  }
  return users;
}

// The two words after AUTH.
bool IsSecretOfHello(Arguments arguments, std::size_t position) {
  return EqualsIgnoringCase(arguments[position - 1], "auth") ||
         (position > 1 && EqualsIgnoringCase(arguments[position - 2], "auth"));
}

}  // namespace

std::span<const CommandSpec> ConnectionCommands() {
  constexpr auto kFast = kAnyTime | CommandFlag::kFast;
  // Before a client has authenticated. They change how replies are encoded or whether there are
  // any.
  constexpr auto kGreeting = kFast | CommandFlag::kNoScript | CommandFlag::kNoAuth |
                             CommandFlag::kAllowBusy | CommandFlag::kAlone;
  constexpr auto kTransactionFlags = kFast | CommandFlag::kNoScript | CommandFlag::kAllowBusy;
  constexpr auto kConnection = AclCategory::kConnection;
  constexpr auto kTransaction = AclCategory::kTransaction;

  static constexpr CommandSpec kCommands[] = {
      NodeCommand("asking", 1, CommandFlag::kFast, kConnection, OnlyInCluster<Asking>),
      NodeCommand("auth", -2, kGreeting, kConnection, Auth,
                  {.ignores_pause = true, .is_secret = SecretFrom<1>, .logs_in_as = UserOfAuth}),
      NodeCommand("discard", 1, kTransactionFlags, kTransaction, Discard,
                  {.runs_in_multi = true, .ends_multi = true}),
      NodeCommand("echo", 2, kFast, kConnection, Echo, {.in_script = Echo}),
      // Of reads alone. The connection sends others to the log.
      {.full_name = "exec",
       .arity = 1,
       .flags = kAnyTime | CommandFlag::kNoScript | CommandFlag::kAllowBusy,
       .categories = kTransaction,
       .run = ReadTransaction,
       .node = {.runs_in_multi = true, .ends_multi = true, .runs_queue = true}},
      NodeCommand(
          "hello", -1, kGreeting, kConnection, Hello,
          {.ignores_pause = true, .is_secret = IsSecretOfHello, .logs_in_as = UsersOfHello}),
      NodeCommand("multi", 1, kTransactionFlags, kTransaction, Multi, {.runs_in_multi = true}),
      NodeCommand("ping", -1, CommandFlag::kFast, kConnection, Ping,
                  {.runs_while_subscribed = true, .in_script = Pong}),
      NodeCommand("quit", -1, kGreeting, kConnection, Quit,
                  {.runs_in_multi = true,
                   .ends_multi = true,
                   .runs_while_subscribed = true,
                   .runs_without_users = true}),
      NodeCommand("readonly", 1, kFast, kConnection, OnlyInCluster<SetReadOnly<true>>),
      NodeCommand("readwrite", 1, kFast, kConnection, OnlyInCluster<SetReadOnly<false>>),
      NodeCommand("reset", 1, kGreeting, kConnection, Reset,
                  {.runs_in_multi = true,
                   .ends_multi = true,
                   .runs_while_subscribed = true,
                   .logs_out = true}),
      NodeCommand("select", 2, kFast, kConnection, Select,
                  {.selects_database = true, .in_script = Select}),
      NodeCommand("unwatch", 1, kTransactionFlags, kTransaction, Unwatch),
  };
  return kCommands;
}

}  // namespace seshat
