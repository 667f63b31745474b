// `seshat snapshot create|list|verify`. Only `create` talks to a running node.
#include <fmt/format.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <future>
#include <memory>

#include "inspection_output.h"
#include "operator_commands.h"
#include "seshat/admin/operator_output.h"
#include "seshat/offline/directory_inspection.h"
#include "seshat/v1/snapshots.pb.h"
#include "status_output.h"

namespace seshat {
namespace {

struct SnapshotFlags {
  std::string data_dir;
  std::string name;  // empty: all
  bool as_json = false;
};

// As OperatorClient::TakeSnapshot; meanwhile shows on a terminal how long it takes.
Result<OperatorAnswer> TakeShowingProgress(const OperatorClient& node,
                                           v1::TakeSnapshotResponse& response) {
  std::future<Result<OperatorAnswer>> answer =
      std::async(std::launch::async, [&node, &response] { return node.TakeSnapshot(response); });
  const bool is_shown = ::isatty(STDERR_FILENO) == 1;
  int elapsed_s = 0;
  while (answer.wait_for(std::chrono::seconds(1)) == std::future_status::timeout) {
    if (!is_shown) continue;
    fmt::print(stderr, "\rtaking a snapshot: {} s", ++elapsed_s);
    std::fflush(stderr);
  }
  if (elapsed_s > 0) fmt::print(stderr, "\r\x1b[K");  // the line is the result's
  return answer.get();
}

CommandResult RunSnapshotCreate(const OperatorClient& node, bool as_json) {
  v1::TakeSnapshotResponse taken;
  Result<OperatorAnswer> answer = TakeShowingProgress(node, taken);
  // A node of release 1.0.0 reports this as a success.
  if (answer && taken.is_behind()) {
    answer->outcome = ControlOutcome::kFailed;
    answer->problem = "the node is behind, so its snapshot may lack acknowledged writes";
  }
  const AnswerAsJson to_json = [&](const OperatorAnswer& given) {
    // A call that fails has no response.
    if (given.outcome != ControlOutcome::kDone) {
      taken.set_node_id(node.GetStatus().value_or(v1::StatusReport()).node_id());
    }
    return ToJson(given.outcome, &taken, given.problem);
  };
  return PrintAnswer(
      answer,
      fmt::format("{}  {}  node {}, in {:.1f} s", taken.name(), SizeText(taken.size_bytes()),
                  taken.node_id(), static_cast<double>(taken.took_ms()) / 1000),
      as_json ? to_json : nullptr);
}

CommandResult PrintSnapshots(const Result<SnapshotsInspection>& inspection, bool as_json,
                             bool is_verified) {
  if (!inspection) return Fail(kExitUsage, inspection.error().message());
  fmt::print("{}", as_json ? ToJson(*inspection, is_verified) : ToTable(*inspection, is_verified));
  if (!inspection->damage.empty()) return kExitFailure;
  if (is_verified && inspection->snapshots.empty()) {
    return Fail(kExitFailure, "the directory has no snapshot to verify");
  }
  return 0;
}

}  // namespace

void AddSnapshotCommands(CLI::App& app) {
  CLI::App& snapshot =
      *app.add_subcommand("snapshot", "Manage the snapshots of a node")->require_subcommand(1);
  SetOperatorAction(
      *snapshot.add_subcommand("create", "Take a snapshot on a running node, and wait"),
      RunSnapshotCreate);
  AddSnapshotFetchCommand(snapshot);

  const auto flags = std::make_shared<SnapshotFlags>();
  CLI::App& list = *snapshot.add_subcommand("list", "List the snapshots of a stopped node");
  AddOption(list, "--data-dir", flags->data_dir, "DIR", "the node's data directory")->required();
  list.add_flag("--json", flags->as_json, "print JSON");
  SetAction(list, [flags] {
    return PrintSnapshots(ListSnapshots(flags->data_dir), flags->as_json, false);
  });

  CLI::App& verify =
      *snapshot.add_subcommand("verify", "Verify the checksums of snapshots or of a backup");
  AddOption(verify, "name", flags->name, "NAME", "the snapshot to verify; default: all");
  AddOption(verify, "--data-dir", flags->data_dir, "DIR",
            "a stopped node's data directory, or the directory of a backup")
      ->required();
  verify.add_flag("--json", flags->as_json, "print JSON");
  SetAction(verify, [flags] {
    return PrintSnapshots(VerifySnapshots(flags->data_dir, flags->name), flags->as_json, true);
  });

  AddSnapshotRestoreCommand(snapshot);
}

}  // namespace seshat
