// CLIENT and its subcommands. Source: Redis 7.0.15, networking.c and tracking.c.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "connection/session.h"
#include "handlers/idempotency_ids.h"
#include "handlers/node_commands.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

bool IsPlainText(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return c >= '!' && c <= '~'; });
}

Reply ClientSetInfo(Session& session, Arguments arguments) {
  const bool is_name = EqualsIgnoringCase(arguments[2], "lib-name");
  if (!is_name && !EqualsIgnoringCase(arguments[2], "lib-ver")) {
    return ErrorQuoting(fmt::format("ERR Unrecognized option '{}'", arguments[2]));
  }
  if (!IsPlainText(arguments[3])) {
    return Reply::Error(fmt::format("ERR {} cannot contain spaces, newlines or special characters.",
                                    is_name ? "lib-name" : "lib-ver"));
  }
  if (is_name) {
    session.record->SetLibraryName(std::string(arguments[3]));
  } else {
    session.record->SetLibraryVersion(std::string(arguments[3]));
  }
  return Reply::Ok();
}

// As it came over the connection.
std::size_t RequestBytes(Arguments arguments) {
  std::size_t bytes = fmt::formatted_size("*{}\r\n", arguments.size());
  for (std::string_view argument : arguments) {
    bytes += fmt::formatted_size("${}\r\n\r\n", argument.size()) + argument.size();
  }
  return bytes;
}

Reply ClientLines(const std::vector<std::shared_ptr<const ClientRecord>>& records,
                  const Session& session, Arguments arguments) {
  const MonotonicTime now = session.node->env.Now();
  std::string lines;
  for (const auto& record : records) {
    lines += ClientInfoLine(*record, record == session.record ? RequestBytes(arguments) : 0, now);
    lines += '\n';
  }
  return Reply::Verbatim(std::move(lines));
}

bool IsClientType(std::string_view type) {
  constexpr std::string_view kTypes[] = {"normal", "master", "replica", "slave", "pubsub"};
  return std::ranges::any_of(kTypes, [&](auto one) { return EqualsIgnoringCase(one, type); });
}

// No other nodes are clients here.
bool IsOfType(const ClientRecord& record, std::string_view type) {
  return record.is_subscribed.load(std::memory_order_relaxed) ? EqualsIgnoringCase(type, "pubsub")
                                                              : EqualsIgnoringCase(type, "normal");
}

Reply UnknownType(std::string_view type) {
  return ErrorQuoting(fmt::format("ERR Unknown client type '{}'", type));
}

// CLIENT LIST [TYPE normal|master|replica|pubsub] [ID client-id ...]
Reply ClientList(Session& session, Arguments arguments) {
  std::vector<std::shared_ptr<const ClientRecord>> records = session.node->clients.registry.All();
  if (arguments.size() == 2) return ClientLines(records, session, arguments);
  if (arguments.size() == 4 && EqualsIgnoringCase(arguments[2], "TYPE")) {
    const std::string_view type = arguments[3];
    if (!IsClientType(type)) return UnknownType(type);
    std::erase_if(records, [&](const auto& record) { return !IsOfType(*record, type); });
    return ClientLines(records, session, arguments);
  }
  if (arguments.size() > 3 && EqualsIgnoringCase(arguments[2], "ID")) {
    std::vector<std::uint64_t> ids;
    for (std::string_view text : arguments.subspan(3)) {
      const std::optional<std::int64_t> id = ParseInteger(text);
      if (!id.has_value() || *id < 1) return Reply::Error("ERR Invalid client ID");
      ids.push_back(static_cast<std::uint64_t>(*id));
    }
    std::erase_if(records, [&](const auto& record) {
      return std::ranges::find(ids, record->id) == ids.end();
    });
    return ClientLines(records, session, arguments);
  }
  return SyntaxError();
}

std::size_t KillClients(Session& session, bool skips_itself,
                        const std::function<bool(const ClientRecord&)>& is_meant) {
  std::size_t killed = 0;
  for (const auto& record : session.node->clients.registry.All()) {
    const bool is_own = record == session.record;
    if ((is_own && skips_itself) || !is_meant(*record)) continue;
    ++killed;
    if (is_own) {
      session.close_after_reply = true;
    } else {
      record->Give(ClientOrder::kClose);
    }
  }
  return killed;
}

// CLIENT KILL addr, or CLIENT KILL filter value [filter value ...]
Reply ClientKill(Session& session, Arguments arguments) {
  if (arguments.size() == 3) {
    const auto is_meant = [&](const auto& record) { return record.address.remote == arguments[2]; };
    return KillClients(session, false, is_meant) > 0 ? Reply::Ok()
                                                     : Reply::Error("ERR No such client");
  }
  if (arguments.size() % 2 != 0) return SyntaxError();
  bool skips_itself = true;
  std::vector<std::function<bool(const ClientRecord&)>> filters;
  for (std::size_t i = 2; i < arguments.size(); i += 2) {
    const std::string_view filter = arguments[i];
    const std::string_view value = arguments[i + 1];
    if (EqualsIgnoringCase(filter, "id")) {
      const std::optional<std::int64_t> id = ParseInteger(value);
      if (!id || *id < 1) return Reply::Error("ERR client-id should be greater than 0");
      filters.emplace_back([id = static_cast<std::uint64_t>(*id)](const ClientRecord& record) {
        return record.id == id;
      });
    } else if (EqualsIgnoringCase(filter, "type")) {
      if (!IsClientType(value)) return UnknownType(value);
      filters.emplace_back([=](const ClientRecord& record) { return IsOfType(record, value); });
    } else if (EqualsIgnoringCase(filter, "addr")) {
      filters.emplace_back(
          [=](const ClientRecord& record) { return record.address.remote == value; });
    } else if (EqualsIgnoringCase(filter, "laddr")) {
      filters.emplace_back(
          [=](const ClientRecord& record) { return record.address.local == value; });
    } else if (EqualsIgnoringCase(filter, "user")) {
      if (session.node->clients.users.Find(value) == nullptr) {
        return ErrorQuoting(fmt::format("ERR No such user '{}'", QuotableText(value)));
      }
      filters.emplace_back([=](const ClientRecord& record) {
        const std::shared_ptr<const User> user = record.GetUser();
        return user != nullptr && user->name == value;
      });
    } else if (EqualsIgnoringCase(filter, "skipme") &&
               (EqualsIgnoringCase(value, "yes") || EqualsIgnoringCase(value, "no"))) {
      skips_itself = EqualsIgnoringCase(value, "yes");
    } else {
      return SyntaxError();
    }
  }
  const std::size_t killed = KillClients(session, skips_itself, [&](const ClientRecord& record) {
    return std::ranges::all_of(filters, [&](const auto& filter) { return filter(record); });
  });
  return Reply::Integer(static_cast<std::int64_t>(killed));
}

// CLIENT UNBLOCK client-id [TIMEOUT|ERROR]
Reply ClientUnblock(Session& session, Arguments arguments) {
  const bool has_reason = arguments.size() == 4;
  const bool with_error = has_reason && EqualsIgnoringCase(arguments[3], "error");
  if (arguments.size() > 4 ||
      (has_reason && !with_error && !EqualsIgnoringCase(arguments[3], "timeout"))) {
    return Reply::Error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  }
  const std::optional<std::int64_t> id = ParseInteger(arguments[2]);
  if (!id) return NotAnInteger();
  for (const auto& record : session.node->clients.registry.All()) {
    if (record->id != static_cast<std::uint64_t>(*id) ||
        !record->is_waiting.load(std::memory_order_relaxed)) {
      continue;
    }
    record->Give(with_error ? ClientOrder::kStopWaitingWithError : ClientOrder::kStopWaiting);
    return Reply::Integer(1);
  }
  return Reply::Integer(0);
}

// No effect: a client that cannot be evicted could make others wait for memory for ever.
Reply ClientNoEvict(Session& /*session*/, Arguments arguments) {
  const bool is_known =
      EqualsIgnoringCase(arguments[2], "on") || EqualsIgnoringCase(arguments[2], "off");
  return is_known ? Reply::Ok() : SyntaxError();
}

Reply ClientGetName(Session& session, Arguments /*arguments*/) {
  std::string name = session.record->GetNames().name;
  return name.empty() ? Reply::Null() : Reply::Bulk(std::move(name));
}

Reply ClientSetName(Session& session, Arguments arguments) {
  return SetClientName(arguments[2], session);
}

Reply ClientId(Session& session, Arguments /*arguments*/) {
  return Reply::Integer(static_cast<std::int64_t>(session.record->id));
}

Reply ClientInfo(Session& session, Arguments arguments) {
  return ClientLines({session.record}, session, arguments);
}

// --- What a client gets, and when.

// CLIENT REPLY ON|OFF|SKIP
Reply ClientReply(Session& session, Arguments arguments) {
  if (EqualsIgnoringCase(arguments[2], "on")) {
    session.replies_to_drop = 0;
  } else if (EqualsIgnoringCase(arguments[2], "off")) {
    session.replies_to_drop = Session::kAllReplies;
  } else if (!EqualsIgnoringCase(arguments[2], "skip")) {
    return SyntaxError();
  } else if (session.replies_to_drop != Session::kAllReplies) {
    session.replies_to_drop = 2;  // this one, and the next
  }
  return Reply::Ok();
}

// CLIENT PAUSE timeout [WRITE|ALL]: for the clients of this node.
Reply ClientPause(Session& session, Arguments arguments) {
  const bool only_writes = arguments.size() == 4 && EqualsIgnoringCase(arguments[3], "write");
  if (arguments.size() > 4 ||
      (arguments.size() == 4 && !only_writes && !EqualsIgnoringCase(arguments[3], "all"))) {
    return Reply::Error("ERR CLIENT PAUSE mode must be WRITE or ALL");
  }
  const std::optional<std::int64_t> timeout_ms = ParseInteger(arguments[2]);
  if (!timeout_ms) return Reply::Error("ERR timeout is not an integer or out of range");
  if (*timeout_ms < 0) return Reply::Error("ERR timeout is negative");
  constexpr std::int64_t kLongest = std::int64_t{100} * 365 * 24 * 3600 * 1000;
  session.node->clients.pause.Begin(session.node->env.Now(),
                                    std::chrono::milliseconds(std::min(*timeout_ms, kLongest)),
                                    only_writes);
  return Reply::Ok();
}

Reply ClientUnpause(Session& session, Arguments /*arguments*/) {
  session.node->clients.pause.End();
  for (const auto& record : session.node->clients.registry.All()) record->Give(ClientOrder::kGoOn);
  return Reply::Ok();
}

// --- Tracking.

std::optional<Reply> CheckPrefixes(const std::vector<std::string_view>& prefixes,
                                   const std::set<std::string, std::less<>>& old) {
  const auto overlap = [](std::string_view a, std::string_view b) {
    return a.starts_with(b) || b.starts_with(a);
  };
  const auto refuse = [](std::string_view prefix, std::string_view kind, std::string_view other) {
    return ErrorQuoting(
        fmt::format("ERR Prefix '{}' overlaps with {} prefix '{}'. Prefixes for a "
                    "single client must not overlap.",
                    QuotableText(prefix), kind, QuotableText(other)));
  };
  // In sorted order a prefix is followed by those that begin with it.
  std::vector<std::string_view> sorted = prefixes;
  sorted.insert(sorted.end(), old.begin(), old.end());
  std::ranges::sort(sorted);
  std::set<std::string_view> overlapping;
  for (std::size_t first = 0, i = 1; i < sorted.size(); ++i) {
    if (sorted[i].starts_with(sorted[first])) {
      overlapping.insert({sorted[first], sorted[i]});
    } else {
      first = i;
    }
  }
  for (std::size_t i = 0; i < prefixes.size(); ++i) {
    if (!overlapping.contains(prefixes[i])) continue;
    for (const std::string& known : old) {
      if (overlap(prefixes[i], known)) return refuse(prefixes[i], "an existing", known);
    }
    for (std::string_view other : std::span(prefixes).subspan(i + 1)) {
      if (overlap(prefixes[i], other)) return refuse(prefixes[i], "another provided", other);
    }
  }
  return std::nullopt;
}

struct TrackingWords {
  TrackingOptions options = {};
  std::vector<std::string_view> prefixes = {};
};

std::expected<TrackingWords, Reply> ReadTrackingWords(const ClientRegistry& clients,
                                                      Arguments words) {
  using Choice = TrackingOptions::Choice;
  const auto refuse = [](std::string_view why) {
    return std::unexpected(Reply::Error(std::string(why)));
  };
  TrackingWords read;
  TrackingOptions& options = read.options;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string_view word = words[i];
    const bool has_value = i + 1 < words.size();
    if (EqualsIgnoringCase(word, "redirect") && has_value) {
      if (options.redirect != 0) {
        return refuse("ERR A client can only redirect to a single other client");
      }
      const std::optional<std::int64_t> id = ParseInteger(words[++i]);
      if (!id) return refuse("ERR Invalid client ID");
      options.redirect = static_cast<std::uint64_t>(*id);
      if (clients.Find(options.redirect) == nullptr) {
        return refuse("ERR The client ID you want redirect to does not exist");
      }
    } else if (EqualsIgnoringCase(word, "optin") || EqualsIgnoringCase(word, "optout")) {
      const Choice choice = EqualsIgnoringCase(word, "optin") ? Choice::kOptIn : Choice::kOptOut;
      if (options.choice != Choice::kAllReads && options.choice != choice) {
        return refuse("ERR You can't use both OPTIN and OPTOUT at the same time");
      }
      options.choice = choice;
    } else if (EqualsIgnoringCase(word, "bcast")) {
      options.broadcasts = true;
    } else if (EqualsIgnoringCase(word, "noloop")) {
      options.skips_own = true;
    } else if (EqualsIgnoringCase(word, "prefix") && has_value) {
      read.prefixes.push_back(words[++i]);
    } else {
      return std::unexpected(SyntaxError());
    }
  }
  if (!options.broadcasts && !read.prefixes.empty()) {
    return refuse("ERR PREFIX option requires BCAST mode to be enabled");
  }
  if (options.broadcasts && options.choice != Choice::kAllReads) {
    return refuse("ERR OPTIN and OPTOUT are not compatible with BCAST");
  }
  return read;
}

// CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]
Reply ClientTracking(Session& session, Arguments arguments) {
  const bool is_on = EqualsIgnoringCase(arguments[2], "on");
  if (!is_on && !EqualsIgnoringCase(arguments[2], "off")) return SyntaxError();
  auto words = ReadTrackingWords(session.node->clients.registry, arguments.subspan(3));
  if (!words) return words.error();
  if (!is_on) {
    session.EndTracking();
    return Reply::Ok();
  }
  TrackingOptions& options = words->options;
  if (const std::optional<TrackingOptions>& old = session.tracking) {
    const auto stay = [](std::string_view mode) {
      return Reply::Error(fmt::format(
          "ERR You can't switch {} before disabling tracking for this client, and then re-enabling "
          "it with a different mode.",
          mode));
    };
    if (old->broadcasts != options.broadcasts) return stay("BCAST mode on/off");
    if (old->choice != options.choice && old->choice != TrackingOptions::Choice::kAllReads &&
        options.choice != TrackingOptions::Choice::kAllReads) {
      return stay("OPTIN/OPTOUT mode");
    }
    options.prefixes = old->prefixes;
  }
  if (options.broadcasts) {
    if (auto refusal = CheckPrefixes(words->prefixes, options.prefixes)) return *refusal;
    options.prefixes.insert(words->prefixes.begin(), words->prefixes.end());
    if (options.prefixes.empty()) options.prefixes.insert("");
  }
  session.tracking = options;
  session.node->clients.tracking.Begin(session.record->id, std::move(options));
  session.node->feeds.Refresh();
  return Reply::Ok();
}

// CLIENT CACHING YES|NO
Reply ClientCaching(Session& session, Arguments arguments) {
  using Choice = TrackingOptions::Choice;
  if (!session.tracking) {
    return Reply::Error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
        "OPTOUT mode enabled");
  }
  const bool is_yes = EqualsIgnoringCase(arguments[2], "yes");
  if (!is_yes && !EqualsIgnoringCase(arguments[2], "no")) return SyntaxError();
  if (session.tracking->choice != (is_yes ? Choice::kOptIn : Choice::kOptOut)) {
    return Reply::Error(
        fmt::format("ERR CLIENT CACHING {} is only valid when tracking is enabled "
                    "in {} mode.",
                    is_yes ? "YES" : "NO", is_yes ? "OPTIN" : "OPTOUT"));
  }
  session.caching_is_said = true;
  return Reply::Ok();
}

// CLIENT REDIRECT ON|OFF
Reply ClientRedirect(Session& session, Arguments arguments) {
  const bool is_on = EqualsIgnoringCase(arguments[2], "on");
  if (!is_on && !EqualsIgnoringCase(arguments[2], "off")) {
    return Reply::Error("ERR CLIENT REDIRECT takes ON or OFF");
  }
  session.redirects = is_on;
  return Reply::Ok();
}

Reply ClientGetRedirection(Session& session, Arguments /*arguments*/) {
  return Reply::Integer(session.tracking ? static_cast<std::int64_t>(session.tracking->redirect)
                                         : -1);
}

Reply ClientTrackingInfo(Session& session, Arguments /*arguments*/) {
  using Choice = TrackingOptions::Choice;
  std::vector<Reply> flags;
  std::vector<Reply> prefixes;
  bool is_broken = false;
  if (const auto options = session.node->clients.tracking.Find(session.record->id, is_broken)) {
    flags.push_back(Reply::Bulk("on"));
    if (options->broadcasts) flags.push_back(Reply::Bulk("bcast"));
    if (options->choice == Choice::kOptIn) flags.push_back(Reply::Bulk("optin"));
    if (options->choice == Choice::kOptOut) flags.push_back(Reply::Bulk("optout"));
    if (session.caching_is_said) {
      const bool is_yes = options->choice == Choice::kOptIn;
      flags.push_back(Reply::Bulk(is_yes ? "caching-yes" : "caching-no"));
    }
    if (options->skips_own) flags.push_back(Reply::Bulk("noloop"));
    if (is_broken) flags.push_back(Reply::Bulk("broken_redirect"));
    for (const std::string& prefix : options->prefixes) prefixes.push_back(Reply::Bulk(prefix));
  } else {
    flags.push_back(Reply::Bulk("off"));
  }
  return Reply::Map({Reply::Bulk("flags"), Reply::Set(std::move(flags)), Reply::Bulk("redirect"),
                     ClientGetRedirection(session, {}), Reply::Bulk("prefixes"),
                     Reply::Array(std::move(prefixes))});
}

// CLIENT IDEMPOTENCY id number. With BEGIN it goes to shard 1 instead.
std::optional<Reply> SetRetry(Session& session, Arguments arguments) {
  if (arguments.size() == 3 && EqualsIgnoringCase(arguments[2], "begin")) return std::nullopt;
  if (arguments.size() != 4) return SyntaxError();
  const std::optional<std::int64_t> id = ParseInteger(arguments[2]);
  const std::optional<std::int64_t> number = ParseInteger(arguments[3]);
  if (!id || !number || *id < 1 || *number < 1) {
    return Reply::Error(
        "ERR CLIENT IDEMPOTENCY takes BEGIN, or an id that BEGIN gave and a number from 1 on");
  }
  session.retry = {SessionOfId(session.user->name, static_cast<std::uint64_t>(*id)),
                   static_cast<std::uint64_t>(*number)};
  return Reply::Ok();
}

std::string EncodeBegin(const Session& session, int database, Arguments /*arguments*/) {
  const std::vector<std::string> begin = BeginSessionCommand(session.node->env, session.user->name);
  return EncodeClientCommand(database, std::vector<std::string_view>(begin.begin(), begin.end()));
}

bool IsSessionId(Arguments arguments, std::size_t position) {
  return position == 2 && arguments.size() > 3;
}

Interest InterestOfTracking(const Session& /*session*/, Arguments arguments) {
  return EqualsIgnoringCase(arguments[2], "on") ? Interest::kKeys : Interest::kReplies;
}

constexpr CommandSpec ClientCommand(std::string_view full_name, int arity, CommandFlag flags,
                                    SessionFunction serve, NodePolicy policy = {}) {
  policy.keeps_caching = true;
  return NodeCommand(full_name, arity, flags, AclCategory::kConnection, serve, policy);
}

}  // namespace

Reply SetClientName(std::string_view name, Session& session) {
  if (!IsPlainText(name)) {
    return Reply::Error("ERR Client names cannot contain spaces, newlines or special characters.");
  }
  session.record->SetName(std::string(name));
  return Reply::Ok();
}

std::span<const CommandSpec> ClientCommands() {
  constexpr auto kAnyTime = CommandFlag::kLoading | CommandFlag::kStale;
  constexpr auto kClient = kAnyTime | CommandFlag::kNoScript;
  constexpr auto kAdmin = kClient | CommandFlag::kAdmin;
  // They change what the commands behind them do.
  constexpr auto kOrdered = kClient | CommandFlag::kAlone;

  static constexpr CommandSpec kClientCommands[] = {
      ClientCommand("client|caching", 3, kOrdered, ClientCaching),
      ClientCommand("client|getname", 2, kClient, ClientGetName),
      ClientCommand("client|getredir", 2, kClient, ClientGetRedirection),
      ClientCommand("client|help", 2, kAnyTime, TellHelp),
      ClientCommand("client|id", 2, kClient, ClientId),
      ClientCommand("client|idempotency", -3, kOrdered | CommandFlag::kNoMulti, nullptr,
                    {.is_secret = IsSessionId, .answer_locally = SetRetry, .encode = EncodeBegin}),
      ClientCommand("client|info", 2, kClient, ClientInfo),
      ClientCommand("client|kill", -3, kAdmin, ClientKill),
      ClientCommand("client|list", -2, kAdmin, ClientList),
      ClientCommand("client|no-evict", 3, kAdmin, ClientNoEvict),
      ClientCommand("client|pause", -3, kAdmin | CommandFlag::kAlone, ClientPause),
      ClientCommand("client|redirect", 3, kClient, ClientRedirect),
      ClientCommand("client|reply", 3, kOrdered, ClientReply),
      ClientCommand("client|setinfo", 4, kClient, ClientSetInfo),
      ClientCommand("client|setname", 3, kClient, ClientSetName),
      ClientCommand("client|tracking", -3, kOrdered, ClientTracking,
                    {.listens_to = InterestOfTracking}),
      ClientCommand("client|trackinginfo", 2, kClient, ClientTrackingInfo),
      ClientCommand("client|unblock", -3, kAdmin, ClientUnblock),
      ClientCommand("client|unpause", 2, kAdmin, ClientUnpause, {.ignores_pause = true}),
  };
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "client", .arity = -2, .subcommands = kClientCommands},
  };
  return kCommands;
}

}  // namespace seshat
