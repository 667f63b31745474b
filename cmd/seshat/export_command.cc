// `seshat export`: exits with 0 when the RDB file is complete and synced.
#include <fmt/format.h>

#include <atomic>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

#include "operator_commands.h"
#include "output_paths.h"
#include "seshat/base/try.h"
#include "seshat/storage/replace_file.h"
#include "seshat/v1/snapshots.pb.h"
#include "status_output.h"

namespace seshat {
namespace {

// Progress that goes to a file or a pipe is one line for each step.
constexpr std::uint64_t kExportProgressStepBytes = 32 << 20;

struct ExportFlags {
  std::filesystem::path to;
  bool replaces = false;
  std::string format = "redis";
};

struct ExportTotals {
  std::uint64_t keys = 0;
  std::uint64_t bytes = 0;
};

std::atomic<bool> is_export_interrupted{false};

// The export ends at its next chunk and removes its file. A second signal ends the process.
void CatchInterrupts() {
  struct sigaction action{};
  action.sa_handler = [](int /*signal*/) { is_export_interrupted = true; };
  action.sa_flags = static_cast<int>(SA_RESETHAND);
  for (const int number : {SIGINT, SIGTERM}) ::sigaction(number, &action, nullptr);
}

Status ExportToFile(const OperatorClient& node, const ExportFlags& flags, ExportTotals& totals) {
  v1::ExportRequest request;
  request.set_is_for_valkey(flags.format == "valkey");
  ProgressLine line;
  const auto write = [&](const AppendToFile& append) {
    return node.Export(request, [&](std::string_view bytes, std::uint64_t keys) -> Status {
      if (is_export_interrupted) return MakeError(ErrorCode::kCancelled, "interrupted");
      const std::uint64_t step = totals.bytes / kExportProgressStepBytes;
      totals.keys += keys;
      totals.bytes += bytes.size();
      if (totals.bytes / kExportProgressStepBytes > step)
        line.Show({fmt::format("exported {} keys, {}", totals.keys, SizeText(totals.bytes))});
      return append(bytes);
    });
  };
  if (flags.to == "-") return write(WriteToStandardOutput);
  CatchInterrupts();
  return seshat::ReplaceFile(flags.to, write);
}

CommandResult RunExport(const OperatorClient& node, const ExportFlags& flags, bool as_json) {
  const bool is_piped = flags.to == "-";
  SESHAT_TRY(CheckOutputFile(flags.to, flags.replaces));
  ExportTotals totals;
  if (const Status exported = ExportToFile(node, flags, totals); !exported) {
    const ErrorCode code = exported.error().code();
    const bool is_unanswered = totals.bytes == 0 && (code == ErrorCode::kUnavailable ||
                                                     code == ErrorCode::kPermissionDenied);
    return Fail(is_unanswered ? kExitUsage : kExitFailure,
                exported.error().message() +
                    (is_unanswered && code == ErrorCode::kUnavailable
                         ? "\nIs a node running there? --addr is its internal address."
                     : is_piped ? "\nThe output is incomplete."
                                : "\nNo file was written."));
  }
  std::FILE* const summary = is_piped ? stderr : stdout;
  if (as_json) {
    const nlohmann::ordered_json json{
        {"file", flags.to.string()}, {"keys", totals.keys}, {"size_bytes", totals.bytes}};
    fmt::print(summary, "{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
  } else {
    fmt::print(summary, "{}  {}  {} key{}\n", flags.to.string(), SizeText(totals.bytes),
               totals.keys, totals.keys == 1 ? "" : "s");
  }
  return 0;
}

}  // namespace

void AddExportCommand(CLI::App& app) {
  CLI::App& command =
      *app.add_subcommand("export", "Write the data of a running cluster as a Redis RDB file");
  const auto flags = std::make_shared<ExportFlags>();
  AddOption(command, "--to", flags->to, "FILE", "the file to write; - is standard output")
      ->required();
  AddOption(command, "--format", flags->format, "SERVER",
            "redis (default) or valkey; they differ only in the TTLs of hash fields")
      ->check(Allow("redis, valkey",
                    [](const std::string& name) { return name == "redis" || name == "valkey"; }));
  command.add_flag("--replace", flags->replaces, "overwrite the file if it exists");
  SetOperatorAction(command, [flags](const OperatorClient& node, bool as_json) {
    return RunExport(node, *flags, as_json);
  });
}

}  // namespace seshat
