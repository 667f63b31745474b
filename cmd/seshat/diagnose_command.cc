// `seshat diagnose`: exits with 0 when the file is written. It is meant for clusters in trouble, so
// missing nodes are reported, but are a failure only if all are missing.
#include <fmt/chrono.h>
#include <fmt/format.h>

#include <cstdio>
#include <ctime>
#include <filesystem>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "operator_commands.h"
#include "output_paths.h"
#include "seshat/base/try.h"
#include "seshat/offline/tarball.h"
#include "seshat/storage/replace_file.h"
#include "status_output.h"

namespace seshat {
namespace {

struct DiagnoseFlags {
  std::filesystem::path to;  // empty: named after the time
  bool replaces = false;
};

// A node whose diagnostics cannot be read becomes missing.
std::map<std::string, std::string> DiagnosticFiles(const std::string& folder,
                                                   v1::InquiryResponse& response) {
  std::map<std::string, std::string> files;
  for (v1::InquiryAnswer& node : *response.mutable_nodes()) {
    if (!node.missing().empty()) continue;
    const v1::NodeDiagnostics& diagnostics = node.diagnostics();
    v1::StatusReport status;
    if (!node.has_diagnostics() || !status.ParseFromString(diagnostics.status())) {
      node.set_missing("the answer is malformed");
      continue;
    }
    const std::string prefix = fmt::format("{}/node-{}/", folder, node.node_id());
    files[prefix + "status.txt"] = ToTable(status);
    files[prefix + "status.json"] = ToJson(status);
    files[prefix + "metrics.txt"] = diagnostics.metrics();
    files[prefix + "info.txt"] = diagnostics.info();
    files[prefix + "settings.txt"] = diagnostics.settings();
    files[prefix + "log.jsonl"] = diagnostics.log();
  }
  return files;
}

std::string DiagnosedNodesText(const v1::InquiryResponse& response) {
  std::string text;
  for (const v1::InquiryAnswer& node : response.nodes()) {
    text += node.missing().empty()
                ? fmt::format("node {}: seshat {}, commit {}\n", node.node_id(), node.version(),
                              node.commit())
                : fmt::format("node {}: missing ({})\n", node.node_id(), node.missing());
  }
  return text;
}

std::string DiagnoseJson(const std::string& file, std::size_t size_bytes,
                         const v1::InquiryResponse& response) {
  nlohmann::ordered_json json{{"file", file}, {"size_bytes", size_bytes}};
  for (const v1::InquiryAnswer& node : response.nodes()) {
    json["nodes"].push_back({{"node_id", node.node_id()},
                             {"version", node.version()},
                             {"commit", node.commit()},
                             {"missing", node.missing()}});
  }
  return json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace);
}

CommandResult RunDiagnose(const OperatorClient& asked, const DiagnoseFlags& flags, bool as_json) {
  const std::time_t now = std::time(nullptr);
  const std::string name = fmt::format("seshat-diagnostics-{:%Y%m%dT%H%M%SZ}", fmt::gmtime(now));
  const std::string to = flags.to.empty() ? name + ".tar.gz" : flags.to.string();
  SESHAT_TRY(CheckOutputFile(to, flags.replaces));

  v1::InquiryRequest request;
  request.mutable_diagnostics();
  Result<v1::InquiryResponse> response = asked.Inquire(request);
  if (!response) return NoAnswer(response.error());
  std::map<std::string, std::string> files = DiagnosticFiles(name, *response);
  const std::string nodes = DiagnosedNodesText(*response);
  if (files.empty()) return Fail(kExitFailure, nodes + "No file was written.");
  files[name + "/summary.txt"] = fmt::format("Collected through node {} at {:%F %T} UTC\n{}",
                                             response->node_id(), fmt::gmtime(now), nodes);

  SESHAT_TRY_ASSIGN(const std::string tarball, MakeTarball(files, now));
  SESHAT_TRY(to == "-" ? WriteToStandardOutput(tarball) : seshat::ReplaceFile(to, tarball));
  fmt::print(to == "-" ? stderr : stdout, "{}\n",
             as_json ? DiagnoseJson(to, tarball.size(), *response)
                     : fmt::format("{}{}  {}", nodes, to, SizeText(tarball.size())));
  return 0;
}

}  // namespace

void AddDiagnoseCommand(CLI::App& app) {
  CLI::App& command = *app.add_subcommand(
      "diagnose", "Write the status, metrics, settings and recent log of all nodes to a .tar.gz");
  const auto flags = std::make_shared<DiagnoseFlags>();
  AddOption(command, "--to", flags->to, "FILE",
            "default: seshat-diagnostics-TIME.tar.gz; - is standard output")
      ->check(OutsideStoredData());
  command.add_flag("--replace", flags->replaces, "overwrite the file if it exists");
  SetOperatorAction(command, [flags](const OperatorClient& asked, bool as_json) {
    return RunDiagnose(asked, *flags, as_json);
  });
}

}  // namespace seshat
