#include "snapshot_create_command.h"

#include <fmt/format.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <future>

#include "answer_output.h"
#include "member_progress.h"
#include "seshat/v1/cluster.pb.h"
#include "seshat/v1/snapshots.pb.h"

namespace seshat {
namespace {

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

}  // namespace

int RunSnapshotCreate(const OperatorClient& node, bool as_json) {
  v1::TakeSnapshotResponse taken;
  const Result<OperatorAnswer> answer = TakeShowingProgress(node, taken);
  const AnswerAsJson to_json = [&](const OperatorAnswer& given) {
    // A call that fails has no response.
    if (given.outcome != ControlOutcome::kDone) {
      taken.set_node_id(node.GetStatus().value_or(v1::StatusReport()).node_id());
    }
    return ToJson(given.outcome, &taken, given.problem);
  };
  return PrintAnswer(
      "snapshot create", answer,
      fmt::format("{}  {}  node {}, in {:.1f} s", taken.name(), SizeText(taken.size_bytes()),
                  taken.node_id(), static_cast<double>(taken.took_ms()) / 1000),
      as_json ? to_json : nullptr);
}

}  // namespace seshat
