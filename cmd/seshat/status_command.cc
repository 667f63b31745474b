// `seshat status`: exits with 1 if the node reports a problem.
#include <fmt/format.h>

#include <cstddef>
#include <string>
#include <utility>

#include "operator_commands.h"
#include "seshat/admin/top_output.h"
#include "status_output.h"

namespace seshat {
namespace {

bool HaveCommonSecret(const v1::NodeCredentials& one, const v1::NodeCredentials& other) {
  const auto is_accepted = [&](const std::string& secret) {
    return secret == other.secret() || secret == other.next_secret();
  };
  return is_accepted(one.secret()) ||
         (!one.next_secret().empty() && is_accepted(one.next_secret()));
}

// Open connections hide these faults until a node reconnects or restarts.
void AddCredentialProblems(const OperatorClient& asked, v1::StatusReport& report) {
  v1::InquiryRequest request;
  request.mutable_credentials();
  const Result<v1::InquiryResponse> response = asked.Inquire(request);
  if (!response) return;
  const auto add = [&](const std::string& problem) {
    report.add_problems(problem);
    report.set_healthy(false);
  };
  for (const v1::InquiryAnswer& node : response->nodes()) {
    if (!node.has_credentials()) continue;
    if (!node.credentials().secret_failure().empty()) {
      add(fmt::format("node {} cannot reload its secrets; run `seshat secret check`",
                      node.node_id()));
    }
    if (!node.credentials().tls_failure().empty()) {
      add(fmt::format("node {} cannot reload its certificates; run `seshat cert check`",
                      node.node_id()));
    }
    for (const v1::InquiryAnswer& other : response->nodes()) {
      if (other.node_id() <= node.node_id() || !other.has_credentials()) continue;
      if (HaveCommonSecret(node.credentials(), other.credentials())) continue;
      add(fmt::format("nodes {} and {} have no cluster secret in common, and cannot reconnect",
                      node.node_id(), other.node_id()));
    }
  }
}

// The status needs no password, so it names no key. The inquiry needs an operator's rights.
void AddKeyNames(const OperatorClient& asked, v1::LimitReport& limit) {
  constexpr std::size_t kNamesMax = 5;
  const bool has_busy_slot = limit.kind() == "key";
  if (!has_busy_slot && limit.spanning_percent() == 0) return;
  v1::InquiryRequest request;
  request.mutable_traffic();
  const Result<v1::InquiryResponse> response = asked.Inquire(request);
  if (!response) return;
  v1::TrafficReport traffic = MergeTraffic(*response);
  v1::TrafficReport wanted;
  for (const v1::KeyTraffic& key : traffic.keys()) {
    if (has_busy_slot && key.slot() == limit.busy_slot()) *wanted.add_keys() = key;
  }
  wanted.mutable_spanning_prefixes()->Swap(traffic.mutable_spanning_prefixes());
  wanted = ForDisplay(std::move(wanted), kNamesMax);
  for (const v1::KeyTraffic& row : wanted.keys()) limit.add_busy_keys(row.key());
  for (const v1::PrefixTraffic& row : wanted.spanning_prefixes()) {
    limit.add_spanning_prefixes(row.prefix());
  }
}

CommandResult RunStatus(const OperatorClient& node, bool as_json) {
  Result<v1::StatusReport> report = node.GetStatus();
  if (report && (node.has_secret() || node.tls() != nullptr)) AddCredentialProblems(node, *report);
  if (!report) return NoAnswer(report.error());
  if (report->has_limit()) AddKeyNames(node, *report->mutable_limit());
  fmt::print("{}", as_json ? ToJson(*report) : ToTable(*report));
  return report->healthy() ? 0 : kExitFailure;
}

}  // namespace

void AddStatusCommand(CLI::App& app) {
  SetOperatorAction(*app.add_subcommand("status", "Show the state of a node and its cluster"),
                    RunStatus);
}

}  // namespace seshat
