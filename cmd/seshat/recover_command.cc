// `seshat recover`: without --accept-data-loss it only shows its plan, and exits with 2.
#include <fmt/format.h>

#include <memory>

#include "commands.h"
#include "seshat/admin/operator_output.h"
#include "seshat/base/try.h"
#include "seshat/offline/directory_recovery.h"

namespace seshat {
namespace {

struct RecoverFlags {
  std::string data_dir;
  bool accepts_data_loss = false;
  bool accepts_partial_transactions = false;
};

void PrintPlan(const RecoveryPlan& plan) {
  fmt::print("node         {}\n", plan.node.value());
  fmt::print("cluster      {}{}\n", plan.cluster_id,
             plan.is_resumed ? ", resuming an interrupted recovery" : "");
  for (const RecoveryMember& member : plan.members) {
    fmt::print("member       {} at {}{}\n", member.node.value(), member.internal_address,
               member.node == plan.node ? ", this node" : "");
  }
  for (const RecoveryGroup& group : plan.groups) {
    fmt::print(
        "{:<12} last entry {} of term {}; {} keys, applied up to {}, committed at least up to {}\n",
        GroupName(group.group), group.last.value(), group.last_term.value(), group.key_count,
        group.applied.value(), group.commit.value());
  }
}

void PrintWarning(const RecoveryPlan& plan) {
  fmt::print(
      "\nRecovery makes node {} the only member of a NEW cluster, with the data in its log.\n"
      "DATA MAY BE LOST: acknowledged writes that this node lacks are discarded, and writes\n"
      "after the commit index, whose outcome is unknown, are applied. The other nodes can never\n"
      "rejoin with their data. Proceed only if a majority is permanently lost, and choose the\n"
      "surviving node whose last entries have the highest term, then the highest index.\n",
      plan.node.value());
  if (!plan.has_several_shards) return;
  fmt::print(
      "TRANSACTIONS MAY BE PARTLY APPLIED: this node's shards may end at different times, so a\n"
      "command on several shards may be in only some. A backup is older, but consistent.\n");
}

CommandResult RunRecover(const RecoverFlags& flags) {
  SESHAT_TRY_ASSIGN(const RecoveryPlan plan, PlanRecovery(flags.data_dir));
  PrintPlan(plan);
  PrintWarning(plan);
  if (!flags.accepts_data_loss ||
      (plan.has_several_shards && !flags.accepts_partial_transactions)) {
    return Fail(kExitUsage,
                fmt::format("No changes made. Run again with --accept-data-loss{} to proceed.",
                            plan.has_several_shards ? " --accept-partial-transactions" : ""));
  }
  SESHAT_TRY_ASSIGN(const RecoveredDirectory recovered, RecoverDirectory(flags.data_dir));
  fmt::print("\nrecovered: node {} is the only member of cluster {}\n", plan.node.value(),
             recovered.cluster_id);
  for (const RecoveryGroup& group : recovered.groups) {
    fmt::print("{:<12} {}applied up to entry {} of term {}\n", GroupName(group.group),
               group.group == kSystemGroup ? "" : fmt::format("{} keys, ", group.key_count),
               group.applied.value(), group.last_term.value());
  }
  return 0;
}

}  // namespace

void AddRecoverCommand(CLI::App& app) {
  CLI::App& recover = *app.add_subcommand(
      "recover", "Make a new cluster from one node after a majority is permanently lost");
  const auto flags = std::make_shared<RecoverFlags>();
  AddOption(recover, "--data-dir", flags->data_dir, "DIR", "the stopped node's data directory")
      ->required();
  recover.add_flag("--accept-data-loss", flags->accepts_data_loss,
                   "perform the recovery; without this flag, only show the plan");
  recover.add_flag("--accept-partial-transactions", flags->accepts_partial_transactions,
                   "also required if the cluster has several shards");
  SetAction(recover, [flags] { return RunRecover(*flags); });
}

}  // namespace seshat
