// `seshat status`: exits with 1 if the node reports a problem.
#include <fmt/format.h>

#include <utility>

#include "operator_commands.h"
#include "status_output.h"

namespace seshat {
namespace {

CommandResult RunStatus(const OperatorClient& node, bool as_json) {
  Result<v1::StatusReport> report = node.GetStatus();
  if (!report && report.error().code() == ErrorCode::kUnavailable) {
    // The address may be the node's admin address.
    if (auto page = GetStatusAtAdmin(node.address(), node.tls())) report = std::move(page);
  }
  if (!report) return NoAnswer(report.error());
  fmt::print("{}", as_json ? ToJson(*report) : ToTable(*report));
  return report->healthy() ? 0 : kExitFailure;
}

}  // namespace

void AddStatusCommand(CLI::App& app) {
  SetOperatorAction(*app.add_subcommand("status", "Show the state of a node and its cluster"),
                    RunStatus);
}

}  // namespace seshat
