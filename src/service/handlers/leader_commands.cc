// WAIT, WAITAOF and CLUSTER FAILOVER, which the leaders of shards answer without their logs.
// Source: Redis 7.0.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/node_calls.h"

namespace seshat {
namespace {

constexpr Duration kLeadershipPollInterval = std::chrono::milliseconds(10);

// The first error, else the lowest integer.
Future<Reply> WorstOf(std::vector<Future<Reply>> parts) {
  std::optional<Reply> worst;
  for (const Future<Reply>& part : parts) {
    Reply reply = co_await part;
    if (!worst || (!worst->IsError() && (reply.IsError() || reply.integer < worst->integer)))
      worst = std::move(reply);
  }
  co_return *std::move(worst);
}

std::optional<Reply> CheckWait(Arguments arguments) {
  if (!ParseInteger(arguments[1]).has_value()) return NotAnInteger();
  const std::optional<std::int64_t> timeout = ParseInteger(arguments[2]);
  if (!timeout.has_value()) return Reply::Error("ERR timeout is not an integer or out of range");
  if (*timeout < 0) return Reply::Error("ERR timeout is negative");
  return std::nullopt;
}

// Everything that was acknowledged before the command came is below a read index, which a leader
// that was deposed without noticing does not get; the count is of those who hold it on disk.
void WaitOnLeader(LeaderCall call) {
  const auto wanted =
      static_cast<std::size_t>(std::max<std::int64_t>(0, *ParseInteger(call.arguments[1])));
  const std::shared_ptr<ShardGroup> group = call.group;
  auto count = [wanted, call = std::move(call)](const Result<ReadPermit>& permit) mutable {
    if (!permit) return call.done(std::unexpected(permit.error()));
    call.group->WhenReplicated(permit->applied, wanted, call.until,
                               [done = std::move(call.done)](Result<std::size_t> holders) mutable {
                                 if (!holders) return done(std::unexpected(holders.error()));
                                 done(IntegerReply(*holders));
                               });
  };
  if (ReadPermit permit; group->TryLeaseRead(permit)) return count(permit);
  group->RequestRead(std::move(count));
}

// Asks every shard that has slots. A timeout of 0, or a longer one, is the request timeout.
Future<Reply> WaitInAllShards(const AsyncCall& call, Arguments arguments) {
  if (call.calls.is_stopping()) co_return Unreadable("this node is stopping");
  const CommandSpec& spec = *call.node->env.commands.Find(arguments[0]);
  const std::chrono::milliseconds asked(*ParseInteger(arguments[2]));
  Duration timeout = call.node->env.options.request_timeout;
  if (asked.count() > 0 && asked.count() < timeout / std::chrono::milliseconds(1)) timeout = asked;
  const std::shared_ptr<const RoutingTable> table = call.calls.table();
  std::vector<Future<Reply>> counts;
  for (const ShardPlacement& shard : table->state().shards) {
    if (shard.slots.empty()) continue;
    counts.push_back(
        AskLeader(call.calls, shard.group, spec, arguments, call.calls.Now() + timeout));
  }
  co_return co_await WorstOf(std::move(counts));
}

Future<Reply> ServeWait(const AsyncCall& call) {
  return WaitInAllShards(call, call.command.arguments.view());
}

// WAITAOF numlocal numreplicas timeout
std::optional<Reply> CheckWaitAof(Arguments arguments) {
  const std::optional<std::int64_t> local = ParseInteger(arguments[1]);
  if (!local) return NotAnInteger();
  if (*local != 0 && *local != 1) {
    return Reply::Error("ERR value is out of range, value must between 0 and 1");
  }
  if (ParseInteger(arguments[2]).value_or(-1) < 0) {
    return Reply::Error("ERR value is out of range, must be positive");
  }
  return CheckWait(arguments.subspan(1));
}

// A leader syncs a write before it replies, and WAIT counts only replicas that have synced it.
Future<Reply> ServeWaitAof(const AsyncCall& call) {
  const Arguments arguments = call.command.arguments.view();
  const std::array<std::string_view, 3> wait{"wait", arguments[2], arguments[3]};
  Reply replicas = co_await WaitInAllShards(call, wait);
  if (replicas.IsError()) co_return replicas;
  Reply counts = Reply::Array({});
  counts.items.push_back(Reply::Integer(1));
  counts.items.push_back(std::move(replicas));
  co_return counts;
}

// A script cannot wait, and its writes reach no disk before it has ended.
Reply WaitInScript(ScriptCaller& /*script*/, Arguments arguments) {
  return CheckWait(arguments).value_or(Reply::Integer(0));
}

Reply WaitAofInScript(ScriptCaller& /*script*/, Arguments arguments) {
  return CheckWaitAof(arguments).value_or(Reply::Array({Reply::Integer(0), Reply::Integer(0)}));
}

std::optional<Reply> CheckFailover(Arguments arguments) {
  if (arguments.size() > 3) return WrongSubcommand("CLUSTER", arguments[1]);
  if (arguments.size() == 2 || EqualsIgnoringCase(arguments[2], "force") ||
      EqualsIgnoringCase(arguments[2], "takeover")) {
    return std::nullopt;
  }
  return SyntaxError();
}

void FailoverOnLeader(LeaderCall call) {
  const std::shared_ptr<ShardGroup> group = call.group;
  if (call.asker == group->Leader()) return call.done(Reply::Ok());  // it has won since it asked
  group->TransferLeadership(call.asker,
                            [group, done = std::move(call.done)](const Status& status) mutable {
                              if (status) return done(Reply::Ok());
                              // It leads on, or another node does, who may be asked.
                              if (group->IsLeader())
                                return done(Reply::Error("ERR " + status.error().message()));
                              done(MakeError(ErrorCode::kUnavailable, status.error().message()));
                            });
}

Future<Reply> TakeOver(const AsyncCall& call, GroupId group) {
  const ShardCalls& calls = call.calls;
  const ServiceOptions& options = calls.env().options;
  const auto find_replica = [&] {
    const ShardRoute* const route = calls.table()->FindGroup(group);
    return route == nullptr ? nullptr : route->replica.group;
  };
  std::shared_ptr<ShardGroup> replica = find_replica();
  if (replica != nullptr && replica->IsLeader())
    co_return Reply::Error("ERR You should send CLUSTER FAILOVER to a replica");
  const Arguments arguments = call.command.arguments.view();
  if (arguments.size() > 2) {
    co_return Reply::Error(
        "ERR CLUSTER FAILOVER without the leader could lose acknowledged writes: only "
        "the coordinated form exists, without FORCE or TAKEOVER");
  }
  if (replica == nullptr)
    co_return Reply::Error(fmt::format("ERR this node has no replica of shard {}", group.value()));

  NodeId former;
  const MonotonicTime asks_until = calls.Now() + options.request_timeout;
  SESHAT_CO_TRY(
      co_await AskLeader(calls, group, *call.command.spec, arguments, asks_until, &former));
  // The leader has let go. This node may still have to win.
  const MonotonicTime until = calls.Now() + options.leaderless_wait;
  for (replica = find_replica(); replica == nullptr || !replica->IsLeader();
       replica = find_replica()) {
    const NodeId leader = replica == nullptr ? kNoNode : replica->Leader();
    if (leader != kNoNode && leader != former && leader != options.node) {
      co_return Reply::Error(fmt::format("ERR node {} took over, not this node", leader.value()));
    }
    if (calls.Now() >= until)
      co_return Unreadable(
          fmt::format("no answer from a leader of shard {} in time", group.value()));
    co_await calls.SleepUntil(calls.Now() + kLeadershipPollInterval);
  }
  co_return Reply::Ok();
}

// Takes over every shard in which this node votes and follows.
Future<Reply> ServeFailover(const AsyncCall& call) {
  if (std::optional<Reply> refusal = RefusalOutsideCluster(call.node->env)) co_return *refusal;
  if (call.calls.is_stopping()) co_return Unreadable("this node is stopping");
  const std::shared_ptr<const RoutingTable> table = call.calls.table();
  std::vector<Future<Reply>> parts;
  for (const ShardRoute& shard : table->shards()) {
    if (shard.replica.group != nullptr && !shard.replica.group->IsLeader() &&
        std::ranges::binary_search(shard.replicas, call.node->env.options.node)) {
      parts.push_back(TakeOver(call, shard.id));
    }
  }
  if (parts.empty()) parts.push_back(TakeOver(call, kFirstDataGroup));  // which says why not
  co_return co_await WorstOf(std::move(parts));
}

}  // namespace

// All are about what came before them on their connection, so that must have ended.
constexpr CommandSpec kClusterFailover = NodeCommand(
    "cluster|failover", -2,
    CommandFlag::kAdmin | CommandFlag::kAudited | CommandFlag::kStale |
        CommandFlag::kNoAsyncLoading | CommandFlag::kAlone,
    {}, nullptr,
    {.check = CheckFailover, .serve_async = ServeFailover, .on_leader = FailoverOnLeader});

std::span<const CommandSpec> LeaderCommands() {
  constexpr auto kWaits = CommandFlag::kAlone;
  static constexpr CommandSpec kCommands[] = {
      NodeCommand("wait", 3, kWaits, AclCategory::kConnection, nullptr,
                  {.check = CheckWait,
                   .serve_async = ServeWait,
                   .on_leader = WaitOnLeader,
                   .in_script = WaitInScript}),
      NodeCommand(
          "waitaof", 4, kWaits | CommandFlag::kNoMulti, AclCategory::kConnection, nullptr,
          {.check = CheckWaitAof, .serve_async = ServeWaitAof, .in_script = WaitAofInScript}),
  };
  return kCommands;
}

}  // namespace seshat
