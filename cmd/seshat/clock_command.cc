// `seshat clock correct`: may be sent to any node of the cluster.
#include <fmt/format.h>

#include <chrono>
#include <cstdint>
#include <optional>
#include <vector>

#include "operator_commands.h"
#include "seshat/cluster/clock_skew.h"
#include "seshat/runtime/retry.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {
namespace {

std::optional<ChangeProgress> CorrectionProgress(const v1::StatusReport& status) {
  std::vector<std::uint64_t> shards;
  for (const v1::ShardReport& shard : status.shards()) {
    if (shard.is_correcting_clock()) shards.push_back(shard.shard_id());
  }
  if (shards.empty()) return std::nullopt;
  return ChangeProgress{fmt::format("waiting for shard {}", fmt::join(shards, ", "))};
}

// The node's replicas and its status may take a moment to follow the leaders.
Result<OperatorAnswer> ConfirmCorrection(const OperatorClient& asked) {
  Retry poll({.delay = std::chrono::milliseconds(100), .timeout = std::chrono::seconds(5)});
  for (;;) {
    const Result<v1::StatusReport> status = asked.GetStatus();
    if (!status) return std::unexpected(status.error());
    ClockSkew skew;
    for (const v1::GroupReport& group : status->groups()) {
      skew.Add(GroupId(group.group_id()), group.clock_skew_ms());
    }
    if (!skew.IsExcessive()) return OperatorAnswer{.outcome = ControlOutcome::kDone};
    if (poll.Wait()) continue;
    return OperatorAnswer{ControlOutcome::kFailed,
                          "the shards now follow the wall clocks of a majority, but " +
                              skew.Describe(NodeId(status->node_id())) +
                              "; check the nodes' wall clocks"};
  }
}

CommandResult RunClockCorrect(const OperatorClient& asked, bool as_json) {
  auto answer =
      SendInTurn(Idempotent::kYes, [&] { return asked.Change(v1::CorrectClockRequest()); });
  if (IsDone(answer)) answer = AwaitChange(asked, CorrectionProgress);
  if (IsDone(answer)) answer = ConfirmCorrection(asked);
  const AnswerAsJson to_json = [](const OperatorAnswer& given) {
    return ToJson(given.outcome, nullptr, given.problem);
  };
  return PrintAnswer(answer, "the clocks of all shards match a majority of wall clocks",
                     as_json ? to_json : nullptr);
}

}  // namespace

void AddClockCommands(CLI::App& app) {
  CLI::App& clock =
      *app.add_subcommand("clock", "Manage the clock of a cluster")->require_subcommand(1);
  SetOperatorAction(
      *clock.add_subcommand("correct", "Set it to the nodes' wall clocks; remaining TTLs stay"),
      RunClockCorrect);
}

}  // namespace seshat
