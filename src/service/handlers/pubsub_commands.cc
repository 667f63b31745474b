// Commands about messages: SUBSCRIBE, PUBLISH, PUBSUB and their like. Source: Redis 7.0.15,
// pubsub.c.
#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

constexpr std::size_t kSubscriptionsMax = 100'000;  // of one client

// The session and the node each have an entry with the name.
std::size_t SubscriptionBytes(std::string_view name) {
  return 2 * (96 + name.size());
}

// Redis counts channels and patterns together, and those of shards by themselves.
Reply CountedReply(const Session& session, ChannelKind kind, const char* verb, Reply name) {
  constexpr const char* kPrefixes[kChannelKinds] = {"", "p", "s"};
  std::string word = kPrefixes[static_cast<std::size_t>(kind)] + std::string(verb);
  const std::size_t count = kind == ChannelKind::kShardChannel
                                ? session.subscriptions[2].size()
                                : session.subscriptions[0].size() + session.subscriptions[1].size();
  return Reply::Push({Reply::Bulk(std::move(word)), std::move(name), IntegerReply(count)});
}

// The last of several replies is the command's own.
Reply LastOf(Session& session, std::vector<Reply> replies) {
  for (std::size_t kind = 0; kind < kChannelKinds; ++kind) {
    session.record->subscriptions[kind] = session.subscriptions[kind].size();
  }
  Reply last = std::move(replies.back());
  replies.pop_back();
  session.first_replies = std::move(replies);
  return last;
}

template <ChannelKind kKind>
Reply Subscribe(Session& session, Arguments arguments) {
  auto& names = session.subscriptions[static_cast<std::size_t>(kKind)];
  if constexpr (kKind == ChannelKind::kPattern) {
    for (const std::string_view pattern : arguments.subspan(1)) {
      if (auto refusal = RefusalOfPattern(pattern)) return *std::move(refusal);
    }
  }
  if (!session.IsSubscribed()) session.record->subscribed_at = session.node->env.Now();
  std::vector<Reply> replies;
  for (std::string_view name : arguments.subspan(1)) {
    if (names.size() == kSubscriptionsMax && !names.contains(name)) {
      replies.push_back(Reply::Error(
          fmt::format("ERR a client may have at most {} subscriptions", kSubscriptionsMax)));
      break;
    }
    if (names.emplace(name).second) {
      session.subscription_bytes += SubscriptionBytes(name);
      session.node->clients.subscriptions.Add(kKind, name, session.inbox);
    }
    replies.push_back(CountedReply(session, kKind, "subscribe", Reply::Bulk(std::string(name))));
  }
  // From now on, a forwarded write waits for its keyspace events.
  if (session.node->env.settings.keyspace_events.load() != 0 && !session.node->feeds.wants_keys()) {
    session.node->feeds.Refresh();
  }
  if (!session.holds_output) {
    session.holds_output = session.node->routing->subscribers.Announce(
        session.inbox->Later(ClientOrder::kReleaseOutput));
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
      session.node->clients.subscriptions.Remove(kKind, name, session.inbox);
    }
    replies.push_back(CountedReply(session, kKind, "unsubscribe", Reply::Bulk(name)));
  }
  if (replies.empty()) {
    replies.push_back(CountedReply(session, kKind, "unsubscribe", Reply::Null()));
  }
  return LastOf(session, std::move(replies));
}

template <ChannelKind kKind>
Reply Names(Routing& routing, Arguments arguments) {
  const std::string_view pattern = arguments.size() > 2 ? arguments[2] : "*";
  if (auto refusal = RefusalOfPattern(pattern)) return *std::move(refusal);
  return Reply::Array(BulkItems(routing.clients.subscriptions.Names(kKind, pattern)));
}

template <ChannelKind kKind>
Reply Counts(Routing& routing, Arguments arguments) {
  std::vector<Reply> counts;
  for (std::string_view name : arguments.subspan(2)) {
    counts.push_back(Reply::Bulk(std::string(name)));
    counts.push_back(IntegerReply(routing.clients.subscriptions.SubscriberCount(kKind, name)));
  }
  return Reply::Array(std::move(counts));
}

Reply CountPatterns(Routing& routing, Arguments /*arguments*/) {
  return IntegerReply(routing.clients.subscriptions.size(ChannelKind::kPattern));
}

template <ChannelKind kKind>
Reply Publish(Routing& routing, Arguments arguments) {
  if (auto refusal = RefusalToPublish(routing.env.options.redis_mode, arguments[1]))
    return *refusal;
  return IntegerReply(routing.clients.subscriptions.Publish(kKind, arguments[1], arguments[2]));
}

template <ChannelKind kKind>
Reply PublishInScript(ScriptCaller& caller, Arguments arguments) {
  return caller.Publish(kKind, arguments[1], arguments[2]);
}

// Adds a number, or the numbers in a list of names and numbers.
Reply AddCounts(std::span<const Reply> replies) {
  Reply sum = replies.front();
  for (const Reply& more : replies.subspan(1)) {
    sum.integer += more.integer;
    for (std::size_t i = 1; i < std::min(sum.items.size(), more.items.size()); i += 2)
      sum.items[i].integer += more.items[i].integer;
  }
  return sum;
}

Reply UniteNames(std::span<const Reply> replies) {
  if (replies.front().IsError()) return replies.front();
  std::set<std::string_view> known;
  std::vector<Reply> names;
  for (const Reply& reply : replies) {
    for (const Reply& name : reply.items) {
      if (known.insert(name.text).second) names.push_back(name);
    }
  }
  return Reply::Array(std::move(names));
}

Interest InterestOfSubscriber(const Session& session, Arguments /*arguments*/) {
  return session.node->env.settings.keyspace_events.load() != 0 ? Interest::kKeys
                                                                : Interest::kMessages;
}

constexpr auto kPubSubFlags = CommandFlag::kPubSub | kAnyTime | CommandFlag::kAlone;

constexpr CommandSpec UnsubscribeRow(std::string_view name, SessionFunction serve) {
  return NodeCommand(name, -1, kPubSubFlags | CommandFlag::kNoScript, {}, serve,
                     {.runs_while_subscribed = true, .replies_as_message = true});
}

template <ChannelKind kKind>
constexpr CommandSpec SubscribeRow(std::string_view name, const char* error_in_exec = nullptr) {
  return NodeCommand(name, -2, kPubSubFlags | CommandFlag::kNoScript, {}, Subscribe<kKind>,
                     {.error_in_exec = error_in_exec,
                      .runs_while_subscribed = true,
                      .replies_as_message = true,
                      .channels = kKind == ChannelKind::kPattern ? ChannelArguments::kPatterns
                                                                 : ChannelArguments::kAll,
                      .listens_to = InterestOfSubscriber});
}

template <ChannelKind kKind>
constexpr CommandSpec PublishRow(std::string_view name) {
  return NodeCommand(name, 3, kPubSubFlags | CommandFlag::kFast | CommandFlag::kMayReplicate, {},
                     nullptr,
                     {.channels = ChannelArguments::kFirst,
                      .on_each_node = Publish<kKind>,
                      .combine = AddCounts,
                      .in_script = PublishInScript<kKind>});
}

}  // namespace

std::span<const CommandSpec> PubSubCommands() {
  using enum ChannelKind;
  constexpr auto kAsk = [](std::string_view name, int arity, auto on_each_node, auto combine) {
    return NodeCommand(name, arity, kPubSubFlags, {}, nullptr,
                       {.on_each_node = on_each_node, .combine = combine});
  };
  static constexpr CommandSpec kPubSub[] = {
      NodeCommand("pubsub|help", 2, kAnyTime, {}, TellHelp),
      kAsk("pubsub|channels", -2, Names<kChannel>, UniteNames),
      kAsk("pubsub|numpat", 2, CountPatterns, AddCounts),
      kAsk("pubsub|numsub", -2, Counts<kChannel>, AddCounts),
      kAsk("pubsub|shardchannels", -2, Names<kShardChannel>, UniteNames),
      kAsk("pubsub|shardnumsub", -2, Counts<kShardChannel>, AddCounts),
  };
  static constexpr CommandSpec kCommands[] = {
      SubscribeRow<kPattern>("psubscribe"),
      PublishRow<kChannel>("publish"),
      {.full_name = "pubsub", .arity = -2, .subcommands = kPubSub},
      UnsubscribeRow("punsubscribe", Unsubscribe<kPattern>),
      PublishRow<kShardChannel>("spublish"),
      SubscribeRow<kShardChannel>("ssubscribe",
                                  "ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client"),
      SubscribeRow<kChannel>("subscribe"),
      UnsubscribeRow("sunsubscribe", Unsubscribe<kShardChannel>),
      UnsubscribeRow("unsubscribe", Unsubscribe<kChannel>),
  };
  return kCommands;
}

}  // namespace seshat
