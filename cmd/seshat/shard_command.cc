// `seshat shard list|split|move|merge|cancel`: may be sent to any node of the cluster.
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <memory>

#include "member_progress.h"
#include "operator_commands.h"
#include "seshat/operations/slot_list.h"
#include "status_output.h"

namespace seshat {
namespace {

struct ShardFlags {
  std::uint64_t shard = 0;
  std::string slots;           // empty: the upper half for a split, else all
  std::uint64_t to_shard = 0;  // a move of slots, or a merge
  std::uint64_t from = 0;      // a move of a replica: nodes
  std::uint64_t to = 0;
};

// A node that has restarted may not know the move yet, so the absence of a move proves nothing.
bool ShowsMovedSlots(const ShardFlags& flags, const v1::ShardReport& source,
                     const v1::ShardReport& target) {
  if (flags.slots.empty()) {
    return target.slot_count() > 0 && (flags.to_shard == 0 || source.slot_count() == 0);
  }
  const auto wanted = ParseSlots(flags.slots);
  const auto held = ParseSlots(target.slots());
  return wanted && held && held->Contains(*wanted);
}

// Shows the progress of the move that was answered, and then where the shard `target` is.
CommandResult FollowMove(const OperatorClient& asked, Result<OperatorAnswer> answer,
                         const ShardFlags& flags, std::uint64_t target, bool as_json,
                         std::uint64_t move) {
  const std::uint64_t source = flags.shard;
  bool is_canceled = false;
  v1::ShardReport origin;
  v1::ShardReport result;
  if (IsDone(answer)) {
    answer = AwaitChange(asked, [&](const v1::StatusReport& status) {
      std::optional<ChangeProgress> progress;
      origin.Clear();
      result.Clear();
      for (const v1::ShardReport& shard : status.shards()) {
        if (shard.shard_id() == target) result = shard;
        if (shard.shard_id() != source) continue;
        origin = shard;
        is_canceled = move != 0 && shard.canceled_move_id() == move;
        if (is_canceled) break;
        if (source == target && AreReplicasMoving(shard)) {
          progress = ReplicaProgress(asked, status, shard);
        } else if (shard.moving_to() == target) {
          progress = ChangeProgress{SlotMoveText(shard)};
        }
      }
      return progress;
    });
  }
  if (IsDone(answer) && is_canceled) *answer = {ControlOutcome::kFailed, "the move was canceled"};
  if (IsDone(answer) && source != target && !ShowsMovedSlots(flags, origin, result)) {
    *answer = {ControlOutcome::kUnknown,
               "the node does not show the slots as moved: see `seshat shard list`"};
  }
  if (IsDone(answer) && flags.to != 0 &&
      std::count(result.replicas().begin(), result.replicas().end(), flags.to) == 0) {
    answer->outcome = ControlOutcome::kFailed;
    answer->problem =
        fmt::format("the cluster has put shard {} on nodes {} instead: see `seshat status`", target,
                    fmt::join(result.replicas(), ","));
  }
  const AnswerAsJson to_json = [&](const OperatorAnswer& given) {
    const bool is_done = given.outcome == ControlOutcome::kDone;
    return ToJson(given.outcome, is_done ? &result : nullptr, given.problem);
  };
  return PrintAnswer(answer,
                     fmt::format("shard {} has slots {} on nodes {}", target, result.slots(),
                                 fmt::join(result.replicas(), ",")),
                     as_json ? to_json : nullptr);
}

CommandResult RunSlotMove(const OperatorClient& asked, const ShardFlags& flags, bool as_json) {
  v1::MoveSlotsRequest request;
  request.set_shard_id(flags.shard);
  request.set_slots(flags.slots);
  request.set_to_shard(flags.to_shard);
  v1::MoveSlotsResponse response;
  const auto answer = SendInTurn(Idempotent::kNo, [&] { return asked.Change(request, &response); });
  return FollowMove(asked, answer, flags, flags.to_shard, as_json, response.move_id());
}

CommandResult RunShardCancel(const OperatorClient& asked, const ShardFlags& flags, bool as_json) {
  v1::CancelMoveRequest request;
  request.set_shard_id(flags.shard);
  v1::CancelMoveResponse move;
  auto answer = SendInTurn(Idempotent::kNo, [&] { return asked.Change(request, &move); });
  v1::ShardReport source;
  if (IsDone(answer)) {
    answer = AwaitChange(asked, [&](const v1::StatusReport& status) {
      source.Clear();
      for (const v1::ShardReport& shard : status.shards()) {
        if (shard.shard_id() == move.shard_id()) source = shard;
      }
      const bool is_open = source.move_id() == move.move_id() && !source.is_handed_over();
      return is_open ? std::optional(ChangeProgress{SlotMoveText(source)}) : std::nullopt;
    });
  }
  if (IsDone(answer) && (source.shard_id() == 0 || source.canceled_move_id() > move.move_id())) {
    *answer = {ControlOutcome::kUnknown, "the shard has changed again: see `seshat shard list`"};
  } else if (IsDone(answer) && source.canceled_move_id() != move.move_id()) {
    *answer = {ControlOutcome::kRefused, "not canceled: the slots were already handed over"};
  }
  const AnswerAsJson to_json = [&](const OperatorAnswer& given) {
    return ToJson(given.outcome, IsDone(given) ? &source : nullptr, given.problem);
  };
  return PrintAnswer(
      answer,
      fmt::format("the move is canceled; shard {} has slots {}", source.shard_id(), source.slots()),
      as_json ? to_json : nullptr);
}

CommandResult RunShardList(const OperatorClient& asked, bool as_json) {
  const Result<v1::ListShardsResponse> list = asked.ListShards();
  if (!list) return NoAnswer(list.error());
  fmt::print("{}", as_json ? ToJson(*list) : ToShardTable(list->shards()));
  return 0;
}

CommandResult RunShardSplit(const OperatorClient& asked, const ShardFlags& flags, bool as_json) {
  v1::SplitShardRequest request;
  request.set_shard_id(flags.shard);
  request.set_slots(flags.slots);
  v1::SplitShardResponse response;
  const auto answer = SendInTurn(Idempotent::kNo, [&] { return asked.Change(request, &response); });
  return FollowMove(asked, answer, flags, response.shard_id(), as_json, response.move_id());
}

CommandResult RunShardMove(const OperatorClient& asked, const ShardFlags& flags, bool as_json) {
  if (flags.to_shard != 0 && !flags.slots.empty()) {
    return RunSlotMove(asked, flags, as_json);
  }
  if (flags.to == 0) return Fail(kExitUsage, "allowed: --from and --to, or --slots and --to-shard");
  v1::MoveReplicaRequest request;
  request.set_shard_id(flags.shard);
  request.set_from_node(flags.from);
  request.set_to_node(flags.to);
  return FollowMove(asked, SendInTurn(Idempotent::kNo, [&] { return asked.Change(request); }),
                    flags, flags.shard, as_json, /*move=*/0);
}

}  // namespace

void AddShardCommands(CLI::App& app) {
  CLI::App& shard =
      *app.add_subcommand("shard", "Manage the shards of a cluster")->require_subcommand(1);
  SetOperatorAction(*shard.add_subcommand("list", "List the shards and the moves in progress"),
                    RunShardList);
  const auto flags = std::make_shared<ShardFlags>();
  const auto add_change = [&](const char* name, const char* help) -> CLI::App& {
    CLI::App& command = *shard.add_subcommand(name, help);
    AddOption(command, "shard", flags->shard, "N", "the shard's id")
        ->required()
        ->check(IdOf("shard"));
    return command;
  };
  const auto set_action = [&](CLI::App& command, auto run) {
    SetOperatorAction(command, [flags, run](const OperatorClient& asked, bool as_json) {
      return run(asked, *flags, as_json);
    });
  };
  const auto check_slots = [](const std::string& text) {
    const Result<SlotSet> slots = ParseSlots(text);
    return slots ? std::string() : slots.error().message();
  };

  CLI::App& split = add_change("split", "Move slots of a shard to a new shard");
  AddOption(split, "--slots", flags->slots, "SLOTS", "such as 0-99,120; default: the upper half")
      ->check(check_slots);
  set_action(split, RunShardSplit);

  CLI::App& move = add_change("move", "Move a replica to another node, or slots to another shard");
  AddOption(move, "--from", flags->from, "N", "the node that has the replica")->check(IdOf("node"));
  AddOption(move, "--to", flags->to, "N", "the node that receives the replica")
      ->check(IdOf("node"))
      ->needs("--from");
  AddOption(move, "--slots", flags->slots, "SLOTS", "such as 0-99,120")
      ->check(check_slots)
      ->excludes("--from");
  AddOption(move, "--to-shard", flags->to_shard, "N", "the shard that receives the slots")
      ->check(IdOf("shard"))
      ->needs("--slots");
  set_action(move, RunShardMove);

  CLI::App& merge = add_change("merge", "Move all slots of a shard to another shard");
  AddOption(merge, "into", flags->to_shard, "N", "the shard that receives the slots")
      ->required()
      ->check(IdOf("shard"));
  set_action(merge, RunSlotMove);

  set_action(add_change("cancel", "Cancel a split, merge or move of slots"), RunShardCancel);
}

}  // namespace seshat
