#include "shard_command.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <functional>
#include <optional>
#include <string_view>
#include <thread>

#include "answer_output.h"
#include "member_progress.h"
#include "seshat/v1/cluster.pb.h"
#include "status_command.h"

namespace seshat {
namespace {

// Waits for another move to end, and for a leader. An unknown outcome is final here: to split twice
// is not to split once.
Result<OperatorAnswer> AskInTurn(const std::function<Result<OperatorAnswer>()>& ask) {
  constexpr int kFailuresMax = 10;
  ProgressLine line;
  int failures = 0;
  while (true) {
    Result<OperatorAnswer> answer = ask();
    if (!answer) return answer;
    const bool may_work = answer->outcome == ControlOutcome::kFailed && ++failures < kFailuresMax;
    if (answer->outcome != ControlOutcome::kTryAgain && !may_work) return answer;
    line.Show({.text = "waiting: " + answer->problem, .done = std::nullopt});
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
  }
}

// Shows the progress of the move that was answered, and then where the shard `target` is.
int FollowMove(std::string_view command, const OperatorClient& asked, Result<OperatorAnswer> answer,
               std::uint64_t source, std::uint64_t target, bool as_json,
               std::uint64_t to_node = 0) {
  v1::ShardReport result;
  if (answer && answer->outcome == ControlOutcome::kDone) {
    answer = AwaitChange(asked, [&](const v1::StatusReport& status) {
      std::optional<MemberProgress> progress;
      for (const v1::ShardReport& shard : status.shards()) {
        if (shard.shard_id() == target) result = shard;
        if (shard.shard_id() != source) continue;
        if (source == target && AreReplicasMoving(shard)) {
          progress = ReplicaProgress(asked, status, shard);
        } else if (shard.moving_to() == target) {
          progress = MemberProgress{.text = SlotMoveText(shard), .done = std::nullopt};
        }
      }
      return progress;
    });
  }
  if (answer && answer->outcome == ControlOutcome::kDone && to_node != 0 &&
      std::count(result.replicas().begin(), result.replicas().end(), to_node) == 0) {
    answer->outcome = ControlOutcome::kFailed;
    answer->problem =
        fmt::format("the cluster has put shard {} on nodes {} instead: see `seshat status`", target,
                    fmt::join(result.replicas(), ","));
  }
  const AnswerAsJson to_json = [&](const OperatorAnswer& given) {
    const bool is_done = given.outcome == ControlOutcome::kDone;
    return ToJson(given.outcome, is_done ? &result : nullptr, given.problem);
  };
  return PrintAnswer(command, answer,
                     fmt::format("shard {} has slots {} on nodes {}", target, result.slots(),
                                 fmt::join(result.replicas(), ",")),
                     as_json ? to_json : nullptr);
}

int MoveSlots(std::string_view command, const OperatorClient& asked,
              const ShardCommandOptions& options, bool as_json) {
  v1::MoveSlotsRequest request;
  request.set_shard_id(options.shard);
  request.set_slots(options.slots);
  request.set_to_shard(options.to_shard);
  return FollowMove(command, asked, AskInTurn([&] { return asked.Change(request); }), options.shard,
                    options.to_shard, as_json);
}

}  // namespace

int RunShardList(const OperatorClient& asked, bool as_json) {
  const Result<v1::ListShardsResponse> list = asked.ListShards();
  if (!list) return PrintNoAnswer("shard list", list.error());
  fmt::print("{}", as_json ? ToJson(*list) : ToShardTable(list->shards()));
  return 0;
}

int RunShardSplit(const OperatorClient& asked, const ShardCommandOptions& options, bool as_json) {
  v1::SplitShardRequest request;
  request.set_shard_id(options.shard);
  request.set_slots(options.slots);
  v1::SplitShardResponse response;
  const auto answer = AskInTurn([&] { return asked.SplitShard(request, response); });
  return FollowMove("shard split", asked, answer, options.shard, response.shard_id(), as_json);
}

int RunShardMove(const OperatorClient& asked, const ShardCommandOptions& options, bool as_json) {
  if (options.to_shard != 0 && !options.slots.empty()) {
    return MoveSlots("shard move", asked, options, as_json);
  }
  if (options.to == 0) {
    fmt::print(stderr, "seshat shard move: allowed: --from and --to, or --slots and --to-shard\n");
    return 2;
  }
  v1::MoveReplicaRequest request;
  request.set_shard_id(options.shard);
  request.set_from_node(options.from);
  request.set_to_node(options.to);
  return FollowMove("shard move", asked, AskInTurn([&] { return asked.Change(request); }),
                    options.shard, options.shard, as_json, options.to);
}

int RunShardMerge(const OperatorClient& asked, const ShardCommandOptions& options, bool as_json) {
  return MoveSlots("shard merge", asked, options, as_json);
}

}  // namespace seshat
