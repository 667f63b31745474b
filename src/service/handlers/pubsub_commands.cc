// Commands about messages: SUBSCRIBE, PUBLISH, PUBSUB and their like. Source: Redis 7.0.15,
// pubsub.c.
#include <fmt/format.h>

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "connection/admission.h"
#include "connection/session.h"
#include "handlers/node_commands.h"
#include "routing/nodes_stage.h"

namespace seshat {
namespace {

constexpr std::size_t kSubscriptionsMax = 100'000;  // of one client

// The session and the node each have an entry with the name.
std::size_t SubscriptionBytes(std::string_view name) {
  return 2 * (96 + name.size());
}

std::string_view WordOf(ChannelKind kind) {
  switch (kind) {
    case ChannelKind::kChannel:
      return "subscribe";
    case ChannelKind::kPattern:
      return "psubscribe";
    case ChannelKind::kShardChannel:
      break;
  }
  return "ssubscribe";
}

std::string Unsubscribed(ChannelKind kind) {
  const std::string_view word = WordOf(kind);
  return kind == ChannelKind::kChannel ? "unsubscribe"
                                       : std::string(word.substr(0, 1)) + "unsubscribe";
}

// Redis counts channels and patterns together, and those of shards by themselves.
Reply CountedReply(const Session& session, ChannelKind kind, std::string word, Reply name) {
  const std::size_t count = kind == ChannelKind::kShardChannel
                                ? session.subscriptions[2].size()
                                : session.subscriptions[0].size() + session.subscriptions[1].size();
  return Reply::Push({Reply::Bulk(std::move(word)), std::move(name),
                      Reply::Integer(static_cast<std::int64_t>(count))});
}

// The last of several replies is the command's own.
Reply LastOf(Session& session, std::vector<Reply> replies) {
  session.record->is_subscribed.store(session.IsSubscribed(), std::memory_order_relaxed);
  Reply last = std::move(replies.back());
  replies.pop_back();
  session.first_replies = std::move(replies);
  return last;
}

template <ChannelKind kKind>
Reply Subscribe(Session& session, Arguments arguments) {
  auto& names = session.subscriptions[static_cast<std::size_t>(kKind)];
  std::vector<Reply> replies;
  for (std::string_view name : arguments.subspan(1)) {
    if (names.size() == kSubscriptionsMax && !names.contains(name)) {
      replies.push_back(Reply::Error(
          fmt::format("ERR a client may have at most {} subscriptions", kSubscriptionsMax)));
      break;
    }
    if (names.emplace(name).second) {
      session.subscription_bytes += SubscriptionBytes(name);
      session.context->subscriptions.Add(kKind, name, session.inbox);
    }
    replies.push_back(
        CountedReply(session, kKind, std::string(WordOf(kKind)), Reply::Bulk(std::string(name))));
  }
  return LastOf(session, std::move(replies));
}

template <ChannelKind kKind>
Reply Unsubscribe(Session& session, Arguments arguments) {
  auto& names = session.subscriptions[static_cast<std::size_t>(kKind)];
  std::vector<std::string> wanted(arguments.begin() + 1, arguments.end());
  if (wanted.empty()) wanted.assign(names.begin(), names.end());
  std::vector<Reply> replies;
  for (const std::string& name : wanted) {
    if (names.erase(name) > 0) {
      session.subscription_bytes -= SubscriptionBytes(name);
      session.context->subscriptions.Remove(kKind, name, session.inbox);
    }
    replies.push_back(CountedReply(session, kKind, Unsubscribed(kKind), Reply::Bulk(name)));
  }
  if (replies.empty()) {
    replies.push_back(CountedReply(session, kKind, Unsubscribed(kKind), Reply::Null()));
  }
  return LastOf(session, std::move(replies));
}

Reply Names(const Subscriptions& subscriptions, ChannelKind kind, Arguments arguments) {
  std::vector<Reply> names;
  for (std::string& name : subscriptions.Names(kind, arguments.size() > 2 ? arguments[2] : "*")) {
    names.push_back(Reply::Bulk(std::move(name)));
  }
  return Reply::Array(std::move(names));
}

Reply Counts(const Subscriptions& subscriptions, ChannelKind kind, Arguments arguments) {
  std::vector<Reply> counts;
  for (std::string_view name : arguments.subspan(2)) {
    counts.push_back(Reply::Bulk(std::string(name)));
    counts.push_back(
        Reply::Integer(static_cast<std::int64_t>(subscriptions.SubscriberCount(kind, name))));
  }
  return Reply::Array(std::move(counts));
}

}  // namespace

void EndSubscriptions(Session& session) {
  session.subscription_bytes = 0;
  session.record->is_subscribed.store(false, std::memory_order_relaxed);
  for (std::size_t kind = 0; kind < kChannelKinds; ++kind) {
    for (const std::string& name : std::exchange(session.subscriptions[kind], {})) {
      session.context->subscriptions.Remove(static_cast<ChannelKind>(kind), name, session.inbox);
    }
  }
}

bool MayListen(const Session& session) {
  const std::shared_ptr<const UserRules> rules = session.user->rules();
  for (std::size_t kind = 0; kind < kChannelKinds; ++kind) {
    const bool is_pattern = static_cast<ChannelKind>(kind) == ChannelKind::kPattern;
    for (const std::string& name : session.subscriptions[kind]) {
      if (!rules->AllowsChannel(name, is_pattern)) return false;
    }
  }
  return true;
}

Reply AnswerForThisNode(ServiceContext& context, const CommandSpec& spec, Arguments arguments) {
  Subscriptions& subscriptions = context.subscriptions;
  const auto count = [](std::size_t number) {
    return Reply::Integer(static_cast<std::int64_t>(number));
  };
  if (spec.full_name == "publish") {
    return count(subscriptions.Publish(arguments[1], arguments[2]));
  }
  if (spec.full_name == "spublish") {
    return count(subscriptions.PublishToShard(arguments[1], arguments[2]));
  }
  const std::string_view name = spec.Name();
  if (name == "kill") {
    const ScriptKind wanted =
        spec.full_name == "script|kill" ? ScriptKind::kScript : ScriptKind::kFunction;
    if (context.running_script.Kill(wanted)) return count(1);
    const std::optional<Reply> busy = BusyReply(context);
    return busy && *busy != ScriptBusy(wanted) ? *busy : count(0);
  }
  if (name == "numpat") return count(subscriptions.size(ChannelKind::kPattern));
  const ChannelKind kind =
      name.starts_with("shard") ? ChannelKind::kShardChannel : ChannelKind::kChannel;
  return name.ends_with("numsub") ? Counts(subscriptions, kind, arguments)
                                  : Names(subscriptions, kind, arguments);
}

std::span<const CommandSpec> PubSubCommands() {
  constexpr auto kAnyTime = CommandFlag::kPubSub | CommandFlag::kLoading | CommandFlag::kStale;
  constexpr auto kListen = kAnyTime | CommandFlag::kNoScript | CommandFlag::kAlone;
  constexpr auto kAsk = kAnyTime | CommandFlag::kAsksNodes | CommandFlag::kAlone;
  constexpr auto kSend = kAsk | CommandFlag::kFast | CommandFlag::kMayReplicate;
  constexpr auto kNone = AclCategory::kNone;

  static constexpr CommandSpec kPubSub[] = {
      {"pubsub|help", 2, CommandFlag::kLoading | CommandFlag::kStale, kNone, {}, nullptr, TellHelp},
      {"pubsub|channels", -2, kAsk, kNone},
      {"pubsub|numpat", 2, kAsk, kNone},
      {"pubsub|numsub", -2, kAsk, kNone},
      {"pubsub|shardchannels", -2, kAsk, kNone},
      {"pubsub|shardnumsub", -2, kAsk, kNone},
  };
  static constexpr CommandSpec kCommands[] = {
      {"psubscribe", -2, kListen, kNone, {}, nullptr, Subscribe<ChannelKind::kPattern>},
      {"publish", 3, kSend, kNone},
      {.full_name = "pubsub", .arity = -2, .subcommands = kPubSub},
      {"punsubscribe", -1, kListen, kNone, {}, nullptr, Unsubscribe<ChannelKind::kPattern>},
      {"spublish", 3, kSend, kNone},
      {"ssubscribe", -2, kListen, kNone, {}, nullptr, Subscribe<ChannelKind::kShardChannel>},
      {"subscribe", -2, kListen, kNone, {}, nullptr, Subscribe<ChannelKind::kChannel>},
      {"sunsubscribe", -1, kListen, kNone, {}, nullptr, Unsubscribe<ChannelKind::kShardChannel>},
      {"unsubscribe", -1, kListen, kNone, {}, nullptr, Unsubscribe<ChannelKind::kChannel>},
  };
  return kCommands;
}

}  // namespace seshat
