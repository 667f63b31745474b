#include "handlers/client_control.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/base/ascii_case.h"
#include "seshat/clients/command_text.h"
#include "seshat/clients/console_address.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

// A node that has missed CLIENT KILL USER or ID gets the order when it is back.
constexpr Duration kKillRetryDelay = std::chrono::milliseconds(100);
constexpr Duration kKillRetriesMax = std::chrono::hours(1);
// How long CLIENT PAUSE waits for the writes that were under way.
constexpr Duration kPauseDrainMax = std::chrono::seconds(3);
constexpr Duration kPauseDrainPoll = std::chrono::milliseconds(1);

using ClientFilter = std::function<bool(const ClientRecord&)>;

template <typename Run>
Reply ReplyOrError(const Run& run) {
  try {
    return run();
  } catch (CommandError& error) {
    return std::move(error.reply);
  }
}

// The optional fourth and last argument: true for `yes`, false for `no` or none.
bool LastOption(Arguments arguments, std::string_view yes, std::string_view no,
                std::string_view error) {
  if (arguments.size() > 4) ThrowError(error);
  return arguments.size() == 4 && ToChoice<bool>(arguments[3], {{yes, true}, {no, false}}, error);
}

// No other nodes are clients here.
ClientFilter FilterOfType(std::string_view type) {
  for (const std::string_view known : {"normal", "master", "replica", "slave", "pubsub"}) {
    if (!EqualsIgnoringCase(known, type)) continue;
    return [known](const ClientRecord& record) {
      return known == (record.IsSubscribed() ? "pubsub" : "normal");
    };
  }
  throw CommandError{ErrorQuoting(fmt::format("ERR Unknown client type '{}'", type))};
}

// --- Other nodes.

bool HasFilter(Arguments arguments, std::string_view name) {
  for (std::size_t i = 2; i + 1 < arguments.size(); i += 2) {
    if (EqualsIgnoringCase(arguments[i], name)) return true;
  }
  return false;
}

std::vector<NodeId> OtherNodes(const Environment& env) {
  const std::shared_ptr<const ClusterState> state = env.Cluster();
  std::vector<NodeId> nodes;
  if (state->feature_level < kFeatureLevelKeptReplies) return nodes;
  for (const ClusterMember& member : state->members) {
    if (member.id != env.options.node) nodes.push_back(member.id);
  }
  return nodes;
}

// The other nodes that LIST or KILL concerns. Clients of Redis Cluster ask each node for its own
// clients, and so does the console.
std::vector<NodeId> NodesOfFilters(const AsyncCall& call) {
  const Arguments arguments = call.command.arguments.view();
  const bool is_local =
      IsCluster(call.node->env.options.redis_mode) || call.client->address.local == kConsoleAddress;
  if (is_local && !HasFilter(arguments, "id") && !HasFilter(arguments, "user")) return {};
  return OtherNodes(call.node->env);
}

// Gives null if the node does not answer.
Future<Reply> RunOnNode(const ShardCalls& calls, NodeId node, Arguments arguments) {
  const ForwardRequest request{.group = kFirstDataGroup,
                               .commands = {EncodeClientCommand(0, arguments)},
                               .version = RespVersion::kResp3};
  return calls.RunOn(node, request, Routing::kQuestionTimeout, Reply::Null());
}

// Adds the numbers and appends the texts of the other nodes to `whole`, unless that is an error.
Future<Reply> AddParts(Reply whole, std::vector<Future<Reply>> parts) {
  for (const Future<Reply>& awaited : parts) {
    const Reply part = co_await awaited;
    if (part.IsError()) continue;
    whole.integer += part.integer;
    whole.text += part.text;
  }
  co_return whole;
}

Future<Reply> AddOtherNodes(const AsyncCall& call, Reply own, const std::vector<NodeId>& nodes) {
  std::vector<Future<Reply>> parts;
  for (const NodeId node : nodes) {
    if (!own.IsError()) parts.push_back(RunOnNode(call.calls, node, call.command.arguments.view()));
  }
  return AddParts(std::move(own), std::move(parts));
}

// --- LIST.

// As it came over the connection.
std::size_t RequestBytes(Arguments arguments) {
  std::size_t bytes = fmt::formatted_size("*{}\r\n", arguments.size());
  for (const std::string_view argument : arguments) {
    bytes += fmt::formatted_size("${}\r\n\r\n", argument.size()) + argument.size();
  }
  return bytes;
}

// `caller` is null if it is a client of another node.
Reply ListLocalClients(const Routing& routing, Arguments arguments, const ClientRecord* caller) {
  ClientFilter is_listed = [](const ClientRecord&) { return true; };
  OptionCursor cursor(arguments, 2);
  if (arguments.size() == 4 && cursor.Take("type")) {
    is_listed = FilterOfType(cursor.Next());
  } else if (cursor.Take("id", 1)) {
    std::set<std::uint64_t> ids;
    while (!cursor.empty()) ids.emplace(ToIntegerFrom(1, cursor.Next(), "ERR Invalid client ID"));
    is_listed = [ids = std::move(ids)](const ClientRecord& record) {
      return ids.contains(record.id);
    };
  }
  if (!cursor.empty()) return SyntaxError();
  const MonotonicTime now = routing.env.Now();
  std::string lines;
  for (const auto& record : routing.clients.registry.All()) {
    if (!is_listed(*record)) continue;
    lines += ClientInfoLine(*record, record.get() == caller ? RequestBytes(arguments) : 0, now);
    lines += '\n';
  }
  return Reply::Verbatim(std::move(lines));
}

// --- KILL.

std::vector<ClientFilter> ReadKillFilters(const Routing& routing, Arguments arguments,
                                          const ClientRecord* caller) {
  if (arguments.size() == 3) {
    return {[=](const ClientRecord& record) { return record.address.remote == arguments[2]; }};
  }
  if (arguments.size() % 2 != 0) throw CommandError{SyntaxError()};
  bool skips_caller = true;
  std::vector<ClientFilter> filters;
  for (OptionCursor cursor(arguments, 2); !cursor.empty(); cursor.Next()) {
    const std::string_view value = cursor.rest()[1];
    if (cursor.Take("id")) {
      const std::int64_t id = ToIntegerFrom(1, value, "ERR client-id should be greater than 0");
      filters.emplace_back([=](const auto& record) { return std::cmp_equal(record.id, id); });
    } else if (cursor.Take("type")) {
      filters.push_back(FilterOfType(value));
    } else if (cursor.Take("addr")) {
      filters.emplace_back([=](const auto& record) { return record.address.remote == value; });
    } else if (cursor.Take("laddr")) {
      filters.emplace_back([=](const auto& record) { return record.address.local == value; });
    } else if (cursor.Take("maxage")) {
      const std::int64_t age = ToInteger(value, "ERR maxage is not an integer or out of range");
      if (age < 1) ThrowError("ERR maxage should be greater than 0");
      filters.emplace_back([age, now = routing.env.Now()](const auto& record) {
        return (now - record.connected_at) / std::chrono::seconds(1) >= age;
      });
    } else if (cursor.Take("user")) {
      if (!routing.clients.users.Find(value)) ThrowQuoting("ERR No such user '{}'", value);
      filters.emplace_back([=](const ClientRecord& record) {
        const std::shared_ptr<const User> user = record.GetUser();
        return user != nullptr && user->name == value;
      });
    } else {
      cursor.Expect("skipme");
      skips_caller = ToChoice<bool>(value, {{"yes", true}, {"no", false}});
    }
  }
  if (skips_caller) filters.emplace_back([=](const auto& record) { return &record != caller; });
  return filters;
}

Reply KillLocalClients(const Routing& routing, Arguments arguments, const ClientRecord* caller) {
  const std::vector<ClientFilter> filters = ReadKillFilters(routing, arguments, caller);
  std::size_t killed = 0;
  for (const auto& record : routing.clients.registry.All()) {
    if (!std::ranges::all_of(filters, [&](const auto& filter) { return filter(*record); }))
      continue;
    ++killed;
    record->Give(record.get() == caller ? ClientOrder::kCloseAfterReply : ClientOrder::kClose);
  }
  return IntegerReply(killed);
}

// Spares the connections that are younger than the command.
Future<Reply> RepeatKill(ShardCalls calls, NodeId node, OwnedArguments command,
                         MonotonicTime asked_at) {
  Reply reply = Reply::Null();
  while (reply.IsNull() && !calls.is_stopping() && calls.Now() - asked_at < kKillRetriesMax &&
         calls.env().Cluster()->FindMember(node) != nullptr) {
    const MonotonicTime again = calls.Now() + kKillRetryDelay;
    co_await calls.SleepUntil(again);
    const std::string age = std::to_string((calls.Now() - asked_at) / std::chrono::seconds(1));
    std::vector<std::string_view> arguments(command.view().begin(), command.view().end());
    if (age != "0") {
      arguments.emplace_back("maxage");
      arguments.emplace_back(age);
    }
    reply = co_await RunOnNode(calls, node, arguments);
  }
  co_return reply;
}

Future<Reply> KillOnNode(const AsyncCall& call, NodeId node) {
  const Arguments arguments = call.command.arguments.view();
  const MonotonicTime asked_at = call.calls.Now();
  Reply reply = co_await RunOnNode(call.calls, node, arguments);
  if (reply.IsNull() && (HasFilter(arguments, "user") || HasFilter(arguments, "id"))) {
    RepeatKill(call.calls, node, OwnedArguments(arguments), asked_at);
  }
  co_return reply;
}

// --- PAUSE.

// The question carries the pause. With `drains`, it is repeated while the node has writes under
// way.
Future<CallStatus> TellOfPause(ShardCalls calls, NodeId node, bool drains) {
  const MonotonicTime until = calls.Now() + kPauseDrainMax;
  for (;;) {
    const Future<std::optional<NodeAnswer>> asked = calls.Ask(node, {});
    const std::optional<NodeAnswer> answer = co_await asked;
    const bool is_draining =
        drains && answer && answer->has_writes_in_flight && answer->pause.left > Duration(0);
    if (!is_draining) co_return CallStatus();
    if (calls.Now() >= until) {
      CallFailure failure;
      failure.reply = Reply::Error(fmt::format(
          "TRYAGAIN the pause has begun, but node {} still has writes in flight", node.value()));
      co_return std::unexpected(std::move(failure));
    }
    const MonotonicTime again = calls.Now() + kPauseDrainPoll;
    co_await calls.SleepUntil(again);
  }
}

Future<Reply> PublishPause(const AsyncCall& call, bool drains) {
  const Environment& env = call.node->env;
  if (env.Cluster()->feature_level < kFeatureLevelKeptReplies) co_return Reply::Ok();
  call.node->clients.pause.Publish(env.ports.clock->WallNow());
  std::vector<Future<CallStatus>> told;
  for (const NodeId node : OtherNodes(env)) told.push_back(TellOfPause(call.calls, node, drains));
  told.push_back(TellOfPause(call.calls, env.options.node, drains));
  co_return ToReply(co_await AwaitAll(std::move(told)));
}

}  // namespace

Reply DescribeOwnClient(Session& session, Arguments arguments) {
  return Reply::Verbatim(
      ClientInfoLine(*session.record, RequestBytes(arguments), session.node->env.Now()) + '\n');
}

Future<Reply> ListClients(const AsyncCall& call) {
  Reply own = ReplyOrError([&] {
    return ListLocalClients(*call.node->routing, call.command.arguments.view(), call.client.get());
  });
  return AddOtherNodes(call, std::move(own), NodesOfFilters(call));
}

Reply ListClientsHere(Routing& routing, Arguments arguments) {
  return ReplyOrError([&] { return ListLocalClients(routing, arguments, nullptr); });
}

Future<Reply> KillClients(const AsyncCall& call) {
  const Arguments arguments = call.command.arguments.view();
  Reply killed = ReplyOrError(
      [&] { return KillLocalClients(*call.node->routing, arguments, call.client.get()); });
  if (killed.IsError()) co_return killed;
  std::vector<Future<Reply>> parts;
  for (const NodeId node : NodesOfFilters(call)) parts.push_back(KillOnNode(call, node));
  const Future<Reply> sum = AddParts(std::move(killed), std::move(parts));
  killed = co_await sum;
  if (arguments.size() > 3) co_return killed;
  co_return killed.integer > 0 ? Reply::Ok() : Reply::Error("ERR No such client");
}

Reply KillClientsHere(Routing& routing, Arguments arguments) {
  return ReplyOrError([&] { return KillLocalClients(routing, arguments, nullptr); });
}

Future<Reply> UnblockClient(const AsyncCall& call) {
  const Arguments arguments = call.command.arguments.view();
  Reply own = UnblockClientHere(*call.node->routing, arguments);
  std::vector<NodeId> nodes = own.IsError() ? std::vector<NodeId>() : OtherNodes(call.node->env);
  std::erase_if(nodes, [&](NodeId node) {
    return !ClientRegistry::IsOfNode(static_cast<std::uint64_t>(ToInteger(arguments[2])), node);
  });
  return AddOtherNodes(call, std::move(own), nodes);
}

Reply UnblockClientHere(Routing& routing, Arguments arguments) {
  return ReplyOrError([&] {
    const bool with_error = LastOption(arguments, "error", "timeout",
                                       "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
    const auto id = static_cast<std::uint64_t>(ToInteger(arguments[2]));
    const std::shared_ptr<const ClientRecord> record = routing.clients.registry.Find(id);
    if (!record || record->GetBlockedCommand() == nullptr) return Reply::Integer(0);
    record->Give(with_error ? ClientOrder::kStopWaitingWithError : ClientOrder::kStopWaiting);
    return Reply::Integer(1);
  });
}

Future<Reply> PauseClients(const AsyncCall& call) {
  Reply begun = ReplyOrError([&] {
    const Arguments arguments = call.command.arguments.view();
    const bool only_writes =
        LastOption(arguments, "write", "all", "ERR CLIENT PAUSE mode must be WRITE or ALL");
    const std::int64_t timeout_ms =
        ToInteger(arguments[2], "ERR timeout is not an integer or out of range");
    if (timeout_ms < 0) return Reply::Error("ERR timeout is negative");
    constexpr std::int64_t kLongest = std::int64_t{100} * 365 * 24 * 3600 * 1000;
    call.node->clients.pause.Begin(
        call.calls.Now(), std::chrono::milliseconds(std::min(timeout_ms, kLongest)), only_writes);
    return Reply::Ok();
  });
  if (begun.IsError()) co_return begun;
  co_return co_await PublishPause(call, /*drains=*/true);
}

Future<Reply> UnpauseClients(const AsyncCall& call) {
  call.node->clients.pause.End();
  call.node->clients.ResumeClients();
  return PublishPause(call, /*drains=*/false);
}

}  // namespace seshat
