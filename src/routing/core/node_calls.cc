#include "seshat/routing/node_calls.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "seshat/clients/owned_arguments.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/broadcast.h"
#include "seshat/routing/leader_client.h"

namespace seshat {
namespace {

// What an answer that the leader gives at the last moment takes to come here.
constexpr Duration kAnswerDelay = std::chrono::milliseconds(500);

// Threads: as LeaderClient.
class LeaderCommand final : public LeaderClient,
                            public std::enable_shared_from_this<LeaderCommand> {
 public:
  LeaderCommand(const ShardCalls& calls, const std::shared_ptr<const RoutingTable>& table,
                const ShardRoute& to, const CommandSpec& spec, Arguments arguments,
                MonotonicTime until, const Future<Reply>& reply)
      : LeaderClient(calls.routing(), calls.lane(), table, to),
        calls_(calls),
        spec_(spec),
        arguments_(arguments),
        until_(until),
        done_(reply) {}

  void Start(NodeId* answered_by) {
    answered_by_ = answered_by;
    BeginRequest(shared_from_this());
  }

 private:
  bool ServeHere() override {
    if (!LeadsHere()) return false;
    spec_.node.on_leader(
        {arguments_.view(), calls_.env().options.node, until_, route().replica.group,
         calls_.lane().Bind(std::bind_front(&LeaderCommand::OnServed, shared_from_this()))});
    return true;
  }
  void OnServed(Result<Reply> reply) {
    if (has_ended()) return;
    if (reply) return End(*std::move(reply));
    reply.error().code() == ErrorCode::kUnavailable ? WaitForLeader() : GiveUp(reply.error());
  }

  ForwardRequest BeginForward() override {
    return {.group = route().id,
            .commands = {EncodeClientCommand(0, arguments_.view())},
            .version = calls_.version(),
            .time_left = until_ - calls_.Now()};
  }
  void OnForwarded(NodeId from, ForwardReply reply) override {
    if (answered_by_ != nullptr) *answered_by_ = from;
    if (reply.status == ForwardReply::Status::kRefused) return End(Reply::Error(reply.message));
    if (reply.replies.size() == 1) return End(DecodeForwardedReply(reply.replies.front()));
    End(Unreadable(fmt::format("node {} gave no answer", from.value())));
  }

  void WaitForLeader() override {
    calls_.Now() >= until_ ? OnDeadline() : LeaderClient::WaitForLeader();
  }
  void WaitForRoom(const Error& /*why*/) override { WaitForLeader(); }
  std::string WhyNoLeader() const override {
    return fmt::format("no answer from a leader of shard {} in time", route().id.value());
  }
  MonotonicTime deadline() const override { return until_ + kAnswerDelay; }
  void OnDeadline() override { End(Unreadable(WhyNoLeader())); }
  void GiveUp(const Error& why) override { End(UnreadableBecause(why)); }
  void End(Reply reply) {
    EndRequest();
    done_(std::move(reply));
  }

  const ShardCalls calls_;
  const CommandSpec& spec_;
  const OwnedArguments arguments_;
  const MonotonicTime until_;
  Future<Reply>::Promise done_;
  NodeId* answered_by_ = nullptr;
};

}  // namespace

Future<Reply> AskLeader(const ShardCalls& calls, GroupId group, const CommandSpec& spec,
                        Arguments arguments, MonotonicTime until, NodeId* answered_by) {
  const std::shared_ptr<const RoutingTable> table = calls.table();
  Future<Reply> reply;
  if (const ShardRoute* const route = table->FindGroup(group)) {
    std::make_shared<LeaderCommand>(calls, table, *route, spec, arguments, until, reply)
        ->Start(answered_by);
  } else {
    PromiseOf(reply)(Unreadable(fmt::format("shard {} has ended", group.value())));
  }
  return reply;
}

Future<Reply> AskAllNodes(const ShardCalls& calls, const CommandSpec& spec, Arguments arguments,
                          bool awaits_others) {
  std::vector<Reply> replies;
  replies.push_back(spec.node.on_each_node(calls.routing(), arguments));
  // Clients of Redis Cluster ask every node about its subscribers, and add up the replies.
  const bool is_local = calls.env().options.redis_mode == RedisMode::kCluster &&
                        Has(spec.flags, CommandFlag::kPubSub) &&
                        spec.node.channels == ChannelArguments::kNone;
  if (is_local) co_return spec.node.combine(replies);
  const Future<std::vector<Reply>> others = Broadcast(calls, spec, arguments);
  if (awaits_others) {
    std::vector<Reply> answers = co_await others;
    std::ranges::move(answers, std::back_inserter(replies));
  }
  co_return spec.node.combine(replies);
}

}  // namespace seshat
