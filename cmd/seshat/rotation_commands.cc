// `seshat secret check` and `seshat cert check`: whether all nodes have finished a rotation's step.
//
// They compare each node with the operator's files. That the nodes agree with each other would
// prove nothing, because they also agree before any of them has reloaded.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>

#include "operator_commands.h"
#include "seshat/base/setting_text.h"
#include "seshat/base/try.h"
#include "seshat/net/tls_context.h"
#include "seshat/runtime/retry.h"

namespace seshat {
namespace {

struct RotationFlags {
  std::int64_t timeout_seconds = 10;
  std::string issuer_file;
};

using Fingerprints = std::set<std::string>;
// Empty if the node has what is expected.
using FindMismatch = std::function<std::string(const v1::NodeCredentials&)>;

std::string SecretMismatch(const v1::NodeCredentials& node, const ClusterSecrets& expected) {
  if (!node.secret_failure().empty()) return "cannot reload: " + node.secret_failure();
  if (node.secret().empty()) return "has no cluster secret";
  if (node.secret() != SecretFingerprint(expected.current)) return "has another current secret";
  if (node.next_secret() == SecretFingerprint(expected.next)) return "";
  if (node.next_secret().empty()) return "lacks the next secret";
  return expected.next.empty() ? "also accepts a next secret"
                               : "has another next secret; spaces and a byte order mark count";
}

std::string CertificateMismatch(const v1::NodeCredentials& node, const Fingerprints& cas,
                                const Fingerprints& issuers) {
  if (!node.tls_failure().empty()) return "cannot reload: " + node.tls_failure();
  const Fingerprints trusted(node.trusted_cas().begin(), node.trusted_cas().end());
  if (trusted.empty()) return "does not use TLS";
  if (!std::ranges::includes(trusted, cas)) return "does not trust all CAs of the CA file";
  if (trusted != cas) return "trusts a CA that is not in the CA file";
  const auto is_issuer = [&](const std::string& link) { return issuers.contains(link); };
  if (issuers.empty() || std::any_of(node.chain().begin(), node.chain().end(), is_issuer))
    return "";
  return "has a certificate from another issuer";
}

CommandResult AwaitAllNodes(const OperatorClient& asked, const RotationFlags& flags, bool as_json,
                            const FindMismatch& mismatch_of, const std::string& success) {
  const auto problem_of = [&](const v1::InquiryAnswer& node) {
    return node.missing().empty() ? mismatch_of(node.credentials()) : "missing: " + node.missing();
  };
  // A node that waits to join would report only itself.
  const Result<v1::StatusReport> status = asked.GetStatus();
  if (!status) return NoAnswer(status.error());
  if (status->cluster_id().empty() || status->nodes().empty()) {
    return Fail(kExitUsage, "this node is not a member of a cluster yet; ask another one");
  }
  v1::InquiryRequest request;
  request.mutable_credentials();
  v1::InquiryResponse response;
  std::int64_t unfinished = 0;
  Retry poll({.delay = std::chrono::milliseconds(200),
              .timeout = std::chrono::seconds(flags.timeout_seconds)});
  do {
    const Result<v1::InquiryResponse> answer = asked.Inquire(request);
    if (!answer) return NoAnswer(answer.error());
    response = *answer;
    unfinished = std::count_if(response.nodes().begin(), response.nodes().end(),
                               [&](const auto& node) { return !problem_of(node).empty(); });
  } while (unfinished > 0 && poll.Wait());

  nlohmann::json report{{"ok", unfinished == 0}};
  for (const v1::InquiryAnswer& node : response.nodes()) {
    const std::string problem = problem_of(node);
    report["nodes"].push_back({{"node_id", node.node_id()}, {"problem", problem}});
    if (!as_json) fmt::print("node {}: {}\n", node.node_id(), problem.empty() ? success : problem);
  }
  if (as_json) {
    fmt::print("{}\n", report.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
  }
  if (unfinished == 0) return 0;
  return Fail(kExitFailure, fmt::format("failed on {} of {} nodes; do not start the next step",
                                        unfinished, response.nodes_size()));
}

CommandResult RunSecretCheck(const OperatorClient& asked, const RotationFlags& flags,
                             bool as_json) {
  if (!asked.has_secret()) return Fail(kExitUsage, "give the expected --cluster-secret-file");
  const ClusterSecrets expected = asked.secrets();
  return AwaitAllNodes(
      asked, flags, as_json,
      [&](const v1::NodeCredentials& node) { return SecretMismatch(node, expected); },
      expected.next.empty() ? "ok, one secret" : "ok, two secrets");
}

CommandResult RunCertCheck(const OperatorClient& asked, const RotationFlags& flags, bool as_json) {
  if (asked.tls() == nullptr) return Fail(kExitUsage, "give the expected --tls-ca-cert-file");
  const Fingerprints cas = asked.tls()->credentials()->ca_fingerprints;
  Fingerprints issuers;
  if (!flags.issuer_file.empty()) {
    SESHAT_TRY_ASSIGN(issuers, ReadCertificateFingerprints("--issuer", flags.issuer_file));
  }
  return AwaitAllNodes(
      asked, flags, as_json,
      [&](const v1::NodeCredentials& node) { return CertificateMismatch(node, cas, issuers); },
      fmt::format("ok, {} CA{}", cas.size(), cas.size() == 1 ? "" : "s"));
}

std::shared_ptr<RotationFlags> SetCheckAction(CLI::App& check, decltype(&RunCertCheck) run) {
  auto flags = std::make_shared<RotationFlags>();
  const auto to_seconds = [](std::string& text) {
    const auto seconds = ParseDurationIn(std::chrono::seconds(1), text);
    if (!seconds || *seconds > 86'400) return text + ": allowed: 0s to 1d, in whole seconds";
    text = std::to_string(*seconds);
    return std::string();
  };
  AddOption(check, "--timeout", flags->timeout_seconds, "DURATION",
            "how long to wait for the nodes to reload; default: 10s")
      ->transform(CLI::Validator(to_seconds, ""));
  SetOperatorAction(check, [flags, run](const OperatorClient& asked, bool as_json) {
    return run(asked, *flags, as_json);
  });
  return flags;
}

}  // namespace

void AddSecretCommands(CLI::App& app) {
  CLI::App& secret =
      *app.add_subcommand("secret", "Check the cluster secret")->require_subcommand(1);
  SetCheckAction(
      *secret.add_subcommand("check", "Check that all nodes have the same secrets as this command"),
      RunSecretCheck);
}

void AddCertCheckCommand(CLI::App& cert) {
  CLI::App& check =
      *cert.add_subcommand("check", "Check that all nodes trust the same CAs as this command");
  AddOption(check, "--issuer", SetCheckAction(check, RunCertCheck)->issuer_file, "F",
            "also check that a CA in this file has issued each node's certificate")
      ->check(Allow("a file", [](const std::string& text) { return !text.empty(); }));
}

}  // namespace seshat
