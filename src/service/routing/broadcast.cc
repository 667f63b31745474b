#include "routing/broadcast.h"

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <utility>

#include "seshat/ports/turn.h"

namespace seshat {

// Threads: owned by its lane's executor.
struct BroadcastBatch {
  std::vector<std::string> commands;
  std::vector<Future<std::vector<Reply>>::Promise> promises;  // one for each command
  std::size_t bytes = 0;
};

namespace {

constexpr Duration kNodeTimeout = std::chrono::seconds(1);
constexpr std::size_t kBroadcastBytesMax = 64 << 10;
// Below it a node takes a request of several commands for writes.
constexpr FeatureLevel kFeatureLevelBroadcastBatches = kFeatureLevelBounded;

Future<bool> SendToOtherNodes(ShardCalls calls, BroadcastBatch batch) {
  if (batch.commands.empty()) co_return true;
  const std::string request =
      EncodePeerRequest(ForwardRequest{.group = kFirstDataGroup,
                                       .commands = std::move(batch.commands),
                                       .version = RespVersion::kResp3,
                                       .time_left = kNodeTimeout});
  const std::shared_ptr<const RoutingTable> table = calls.table();
  std::vector<Future<ForwardReply>> answers;
  for (const ClusterMember& member : table->state().members) {
    if (member.id == calls.env().options.node) continue;
    calls.routing().Forward(member.id, request, calls.Now() + kNodeTimeout,
                            calls.lane().Bind(PromiseOf(answers.emplace_back())));
  }
  std::vector<std::vector<Reply>> replies(batch.promises.size());
  for (const Future<ForwardReply>& pending : answers) {
    const ForwardReply answer = co_await pending;
    if (answer.replies.size() != replies.size()) continue;
    for (std::size_t i = 0; i < replies.size(); ++i) {
      replies[i].push_back(DecodeForwardedReply(answer.replies[i]));
    }
  }
  for (std::size_t i = 0; i < replies.size(); ++i) batch.promises[i](std::move(replies[i]));
  co_return true;
}

}  // namespace

Future<std::vector<Reply>> Broadcast(const ShardCalls& calls, const CommandSpec& spec,
                                     Arguments arguments) {
  std::shared_ptr<BroadcastBatch> batch = calls.lane().broadcast_batch().lock();
  if (batch == nullptr) calls.lane().broadcast_batch() = batch = std::make_shared<BroadcastBatch>();
  const auto send = [calls, batch] { SendToOtherNodes(calls, std::exchange(*batch, {})); };
  std::string command = EncodeClientCommand(0, arguments);
  // The replies of other commands may be large.
  const bool may_share = spec.node.channels == ChannelArguments::kFirst &&
                         calls.table()->state().feature_level >= kFeatureLevelBroadcastBatches;
  if (!may_share || batch->bytes + command.size() > kBroadcastBytesMax) send();
  Future<std::vector<Reply>> replies;
  batch->bytes += command.size();
  batch->commands.push_back(std::move(command));
  batch->promises.push_back(PromiseOf(replies));
  if (may_share) {
    Turn::Defer(Turn::Step::kWork, batch.get(), send);
  } else {
    send();
  }
  return replies;
}

}  // namespace seshat
