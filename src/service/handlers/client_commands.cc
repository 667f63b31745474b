// CLIENT and its subcommands. Source: Redis 7.0.15, networking.c and tracking.c.
#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "handlers/client_control.h"
#include "handlers/node_commands.h"
#include "seshat/apply/data_command.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/hmac.h"
#include "seshat/base/integer_text.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/routing/redirected_invalidations.h"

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
  using Names = ClientRecord::Names;
  session.record->SetName(arguments[3], is_name ? &Names::library_name : &Names::library_version);
  return Reply::Ok();
}

bool IsOn(std::string_view word, std::string_view error = kSyntaxErrorText) {
  return ToChoice<bool>(word, {{"on", true}, {"off", false}}, error);
}

// NO-EVICT changes only what CLIENT LIST shows. A client that cannot be evicted could make others
// wait for memory for ever.
template <std::atomic<bool> ClientRecord::* kFlag>
Reply SetClientFlag(Session& session, Arguments arguments) {
  ((*session.record).*kFlag).store(IsOn(arguments[2]), std::memory_order_relaxed);
  return Reply::Ok();
}

// Valkey's. Its one capability lets a replica redirect writes, which every node here accepts.
Reply ClientCapabilities(Session& /*session*/, Arguments /*arguments*/) {
  return Reply::Ok();
}

Reply ClientGetName(Session& session, Arguments /*arguments*/) {
  std::string name = session.record->GetNames().name;
  return name.empty() ? Reply::Null() : Reply::Bulk(std::move(name));
}

Reply ClientSetName(Session& session, Arguments arguments) {
  return SetClientName(arguments[2], session);
}

Reply ClientId(Session& session, Arguments /*arguments*/) {
  return IntegerReply(session.record->id);
}

// --- What a client gets, and when.

// CLIENT REPLY ON|OFF|SKIP
Reply ClientReply(Session& session, Arguments arguments) {
  if (!EqualsIgnoringCase(arguments[2], "skip")) {
    session.replies_to_drop = IsOn(arguments[2]) ? 0 : Session::kAllReplies;
  } else if (session.replies_to_drop != Session::kAllReplies) {
    session.replies_to_drop = 2;  // this one, and the next
  }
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

constexpr char kNoSuchRedirect[] = "ERR The client ID you want redirect to does not exist";

struct TrackingWords {
  TrackingOptions options = {};
  std::vector<std::string_view> prefixes = {};
};

TrackingWords ReadTrackingWords(const ClientRegistry& clients, OptionCursor cursor) {
  using Choice = TrackingOptions::Choice;
  TrackingWords read;
  TrackingOptions& options = read.options;
  while (!cursor.empty()) {
    if (cursor.Take("redirect", 1)) {
      if (options.redirect != 0)
        ThrowError("ERR A client can only redirect to a single other client");
      options.redirect =
          static_cast<std::uint64_t>(ToInteger(cursor.Next(), "ERR Invalid client ID"));
      if (options.redirect == 0 ||
          (clients.IsOwn(options.redirect) && clients.Find(options.redirect) == nullptr)) {
        ThrowError(kNoSuchRedirect);
      }
    } else if (cursor.Take("prefix", 1)) {
      read.prefixes.push_back(cursor.Next());
    } else if (!cursor.TakeFlags(
                   {{"bcast", &options.broadcasts}, {"noloop", &options.skips_own}})) {
      const auto choice =
          ToChoice<Choice>(cursor.Next(), {{"optin", Choice::kOptIn}, {"optout", Choice::kOptOut}});
      if (options.choice != Choice::kAllReads && options.choice != choice) {
        ThrowError("ERR You can't use both OPTIN and OPTOUT at the same time");
      }
      options.choice = choice;
    }
  }
  if (!options.broadcasts && !read.prefixes.empty()) {
    ThrowError("ERR PREFIX option requires BCAST mode to be enabled");
  }
  if (options.broadcasts && options.choice != Choice::kAllReads) {
    ThrowError("ERR OPTIN and OPTOUT are not compatible with BCAST");
  }
  return read;
}

// CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]
Reply ClientTracking(Session& session, Arguments arguments) {
  const bool is_on = IsOn(arguments[2]);
  TrackingWords words = ReadTrackingWords(session.node->clients.registry, {arguments, 3});
  if (!is_on) {
    session.EndTracking();
    return Reply::Ok();
  }
  TrackingOptions& options = words.options;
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
    if (auto refusal = CheckPrefixes(words.prefixes, options.prefixes)) return *refusal;
    options.prefixes.insert(words.prefixes.begin(), words.prefixes.end());
    if (options.prefixes.empty()) options.prefixes.insert("");
  }
  session.tracking = options;
  session.node->clients.tracking.Begin(session.record->id, std::move(options));
  session.node->feeds.Refresh();
  return Reply::Ok();
}

// `kServe` may throw CommandError, as argument_reading.h does.
template <SessionFunction kServe>
Reply ServeOrFail(Session& session, Arguments arguments) {
  try {
    return kServe(session, arguments);
  } catch (CommandError& error) {
    return std::move(error.reply);
  }
}

// The client of another node that CLIENT TRACKING redirects to, or 0.
std::uint64_t RemoteRedirectOf(const ClientRegistry& clients, Arguments arguments) {
  try {
    const std::uint64_t id = ReadTrackingWords(clients, {arguments, 3}).options.redirect;
    return clients.IsOwn(id) ? 0 : id;
  } catch (const CommandError&) {
    return 0;
  }
}

std::optional<Reply> TrackUnlessRemote(Session& session, Arguments arguments) {
  if (RemoteRedirectOf(session.node->clients.registry, arguments) != 0) return std::nullopt;
  return ServeOrFail<ClientTracking>(session, arguments);
}

Future<Reply> FindRemoteRedirect(const AsyncCall& call) {
  Invalidation none;
  none.client = RemoteRedirectOf(call.node->clients.registry, call.command.arguments.view());
  const auto asked = SendInvalidation(call.calls, std::move(none));
  const std::optional<bool> exists = co_await asked;
  if (!exists) co_return Reply::Error("TRYAGAIN the node of that client does not answer");
  co_return *exists ? Reply::Ok() : Reply::Error(kNoSuchRedirect);
}

Reply TrackWithRemoteRedirect(Session& session, Arguments arguments, Reply /*found*/) {
  return ServeOrFail<ClientTracking>(session, arguments);
}

// CLIENT CACHING YES|NO
Reply ClientCaching(Session& session, Arguments arguments) {
  using Choice = TrackingOptions::Choice;
  if (!session.tracking) {
    return Reply::Error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
        "OPTOUT mode enabled");
  }
  const bool is_yes = ToChoice<bool>(arguments[2], {{"yes", true}, {"no", false}});
  if (session.tracking->choice != (is_yes ? Choice::kOptIn : Choice::kOptOut)) {
    return Reply::Error(
        fmt::format("ERR CLIENT CACHING {} is only valid when tracking is enabled "
                    "in {} mode.",
                    is_yes ? "YES" : "NO", is_yes ? "OPTIN" : "OPTOUT"));
  }
  session.caching_is_said = true;
  return Reply::Ok();
}

// CLIENT PIPELINE-ORDER CONNECTION|KEY
Reply ClientPipelineOrder(Session& session, Arguments arguments) {
  session.orders_by_key = ToChoice<bool>(arguments[2], {{"connection", false}, {"key", true}},
                                         "ERR CLIENT PIPELINE-ORDER takes CONNECTION or KEY");
  return Reply::Ok();
}

// CLIENT REDIRECT ON|OFF
Reply ClientRedirect(Session& session, Arguments arguments) {
  session.redirects = IsOn(arguments[2], "ERR CLIENT REDIRECT takes ON or OFF");
  return Reply::Ok();
}

Reply ClientGetRedirection(Session& session, Arguments /*arguments*/) {
  return session.tracking ? IntegerReply(session.tracking->redirect) : Reply::Integer(-1);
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
    prefixes = BulkItems(options->prefixes);
  } else {
    flags.push_back(Reply::Bulk("off"));
  }
  return MapReply({{"flags", Reply::Set(std::move(flags))},
                   {"redirect", ClientGetRedirection(session, {})},
                   {"prefixes", Reply::Array(std::move(prefixes))}});
}

// --- Idempotency.

// An id is a random number from 2^52 to 2^53 - 1, which JavaScript and Lua represent exactly. Its
// session is a hash of the id and the user's name, so the id is unknown to every other user.
constexpr std::uint64_t kOwnedIdMin = std::uint64_t{1} << 52;
// Keeps hashed sessions apart from the counted ones that old data may hold.
constexpr std::uint64_t kOwnedSession = std::uint64_t{1} << 62;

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

// The internal command for CLIENT IDEMPOTENCY BEGIN. Its reply is the new id.
std::string EncodeBegin(const Session& session, int database, Arguments /*arguments*/) {
  Environment& env = session.node->env;
  const std::string random =
      HmacSha256(env.options.idempotency_key, std::to_string(env.NextSeed()));
  const std::uint64_t id = kOwnedIdMin + ReadBigEndian64(random) % kOwnedIdMin;
  const std::string owned = std::to_string(SessionOfId(session.user->name, id) & ~kClientSession);
  const std::string text = std::to_string(id);
  return EncodeClientCommand(
      database, std::vector<std::string_view>{"seshat.beginownedsession", owned, text});
}

bool IsSessionId(Arguments arguments, std::size_t position) {
  return position == 2 && arguments.size() > 3;
}

Interest InterestOfTracking(const Session& /*session*/, Arguments arguments) {
  return EqualsIgnoringCase(arguments[2], "on") ? Interest::kKeys : Interest::kReplies;
}

template <SessionFunction kServe>
constexpr CommandSpec ClientCommand(std::string_view full_name, int arity, CommandFlag flags,
                                    NodePolicy policy = {}) {
  policy.keeps_caching = true;
  return NodeCommand(full_name, arity, flags, AclCategory::kConnection, ServeOrFail<kServe>,
                     policy);
}

// One of client_control.h.
constexpr CommandSpec ControlCommand(std::string_view full_name, int arity, CommandFlag flags,
                                     NodePolicy policy) {
  policy.keeps_caching = true;
  policy.is_async_in_exec = [](const Session&, Arguments) { return true; };
  return NodeCommand(full_name, arity, flags | CommandFlag::kAlone, AclCategory::kConnection,
                     nullptr, policy);
}

}  // namespace

std::uint64_t SessionOfId(std::string_view user, std::uint64_t id) {
  return kClientSession | kOwnedSession | ReadBigEndian64(HmacSha256(std::to_string(id), user));
}

Reply SetClientName(std::string_view name, Session& session) {
  if (!IsPlainText(name)) {
    return Reply::Error("ERR Client names cannot contain spaces, newlines or special characters.");
  }
  session.record->SetName(name);
  return Reply::Ok();
}

std::span<const CommandSpec> ClientCommands() {
  constexpr auto kClient = kAnyTime | CommandFlag::kNoScript;
  constexpr auto kAdmin = kClient | CommandFlag::kAdmin;
  // They change what the commands behind them do.
  constexpr auto kOrdered = kClient | CommandFlag::kAlone;

  static constexpr CommandSpec kClientCommands[] = {
      ClientCommand<ClientCaching>("client|caching", 3, kOrdered),
      ClientCommand<ClientCapabilities>("client|capa", -3, kClient),
      ClientCommand<ClientGetName>("client|getname", 2, kClient),
      ClientCommand<ClientGetRedirection>("client|getredir", 2, kClient),
      ClientCommand<TellHelp>("client|help", 2, kAnyTime),
      ClientCommand<ClientId>("client|id", 2, kClient),
      NodeCommand("client|idempotency", -3, kOrdered | CommandFlag::kNoMulti,
                  AclCategory::kConnection, nullptr,
                  {.keeps_caching = true,
                   .is_secret = IsSessionId,
                   .answer_locally = SetRetry,
                   .encode = EncodeBegin}),
      ClientCommand<DescribeOwnClient>("client|info", 2, kClient),
      ControlCommand("client|kill", -3, kAdmin | CommandFlag::kAudited,
                     {.serve_async = KillClients, .on_each_node = KillClientsHere}),
      ControlCommand("client|list", -2, kAdmin,
                     {.serve_async = ListClients, .on_each_node = ListClientsHere}),
      ClientCommand<SetClientFlag<&ClientRecord::no_evict>>("client|no-evict", 3, kAdmin),
      ClientCommand<SetClientFlag<&ClientRecord::no_touch>>("client|no-touch", 3, kClient),
      ControlCommand("client|pause", -3, kAdmin | CommandFlag::kAudited,
                     {.serve_async = PauseClients}),
      ClientCommand<ClientPipelineOrder>("client|pipeline-order", 3, kOrdered),
      ClientCommand<ClientRedirect>("client|redirect", 3, kClient),
      ClientCommand<ClientReply>("client|reply", 3, kOrdered),
      ClientCommand<ClientSetInfo>("client|setinfo", 4, kClient),
      ClientCommand<ClientSetName>("client|setname", 3, kClient),
      ClientCommand<ClientTracking>("client|tracking", -3, kOrdered,
                                    {.listens_to = InterestOfTracking,
                                     .answer_locally = TrackUnlessRemote,
                                     .amend = TrackWithRemoteRedirect,
                                     .serve_async = FindRemoteRedirect}),
      ClientCommand<ClientTrackingInfo>("client|trackinginfo", 2, kClient),
      ControlCommand("client|unblock", -3, kAdmin,
                     {.serve_async = UnblockClient, .on_each_node = UnblockClientHere}),
      ControlCommand("client|unpause", 2, kAdmin | CommandFlag::kAudited,
                     {.ignores_pause = true, .serve_async = UnpauseClients}),
  };
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "client", .arity = -2, .subcommands = kClientCommands},
  };
  return kCommands;
}

}  // namespace seshat
