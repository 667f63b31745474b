// `seshat top`: the busiest or the largest keys of the cluster, through any node.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "operator_commands.h"
#include "seshat/admin/top_output.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/try.h"
#include "seshat/runtime/retry.h"
#include "status_output.h"

namespace seshat {
namespace {

struct TopFlags {
  std::size_t limit = 10;
  bool big = false;
  std::string delimiter = ":";
  std::uint64_t depth = 1;
};

using TopRows = std::vector<std::vector<std::string>>;

std::string TopSection(const TopRows& rows) {
  return rows.size() == 1 ? "" : '\n' + AlignedRows(rows);
}

std::string ShareText(std::uint64_t part, std::uint64_t whole) {
  return fmt::format("{:.1f}%", 100 * static_cast<double>(part) /
                                    static_cast<double>(std::max<std::uint64_t>(whole, 1)));
}

std::string TrafficTables(const v1::TrafficReport& report) {
  const double seconds = static_cast<double>(report.window_ms()) / 1000;
  const auto rate = [&](std::uint64_t calls) {
    const double per_second = calls == 0 ? 0 : static_cast<double>(calls) / seconds;
    return fmt::format("{:.{}f}", per_second, calls > 0 && per_second < 10 ? 1 : 0);
  };
  const auto share = [&](const auto& row) { return ShareText(row.calls(), report.calls()); };
  TopRows keys = {{"CALLS/S", "SHARE", "WRITES/S", "SHARD", "DB", "KEY"}};
  for (const v1::KeyTraffic& row : report.keys()) {
    keys.push_back({rate(row.calls()), share(row), rate(row.writes()),
                    std::to_string(row.shard_id()), std::to_string(row.database()), row.key()});
  }
  TopRows commands = {{"CALLS/S", "SHARE", "COMMAND"}};
  for (const v1::CommandTraffic& row : report.commands())
    commands.push_back({rate(row.calls()), share(row), row.command()});
  TopRows clients = {{"CALLS/S", "SHARE", "CLIENT", "USER", "NAME"}};
  for (const v1::ClientTraffic& row : report.clients())
    clients.push_back({rate(row.calls()), share(row), row.host(), row.user(), OrDash(row.name())});
  TopRows nodes = {{"CALLS/S", "SHARE", "NODE"}};
  for (const v1::NodeTraffic& row : report.nodes()) {
    if (row.missing().empty()) {
      nodes.push_back({rate(row.calls()), share(row), std::to_string(row.node_id())});
    } else {
      nodes.push_back(
          {"-", "-", fmt::format("{} (figures missing: {})", row.node_id(), row.missing())});
    }
  }
  return fmt::format("{} commands per second in the last {} s\n{}{}{}{}", rate(report.calls()),
                     seconds, TopSection(keys), TopSection(commands), TopSection(clients),
                     TopSection(nodes));
}

std::string SizeTables(const v1::KeyScan& scan) {
  TopRows keys = {{"SIZE", "TYPE", "ELEMENTS", "SHARD", "DB", "KEY"}};
  for (const v1::KeySize& row : scan.largest_keys()) {
    keys.push_back({SizeText(row.bytes()), row.type(), std::to_string(row.elements()),
                    std::to_string(row.shard_id()), std::to_string(row.database()), row.key()});
  }
  TopRows prefixes = {{"SIZE", "SHARE", "KEYS", "DB", "PREFIX"}};
  for (const v1::PrefixSize& row : scan.prefixes()) {
    prefixes.push_back({SizeText(row.bytes()), ShareText(row.bytes(), scan.bytes()),
                        std::to_string(row.keys()), std::to_string(row.database()),
                        row.prefix().empty() ? "(none)" : row.prefix()});
  }
  return fmt::format("{} keys, {} before compression\n{}{}{}", scan.keys(), SizeText(scan.bytes()),
                     TopSection(keys), TopSection(prefixes),
                     scan.prefixes_overflowed()
                         ? "\nToo many prefixes to count all: their figures are lower bounds.\n"
                         : "");
}

CommandResult ShowTraffic(const OperatorClient& asked, const TopFlags& flags, bool as_json) {
  v1::InquiryRequest request;
  request.mutable_traffic();
  const Result<v1::InquiryResponse> response = asked.Inquire(request);
  if (!response) return NoAnswer(response.error());
  const v1::TrafficReport report = ForDisplay(MergeTraffic(*response), flags.limit);
  fmt::print("{}", as_json ? ToJson(report) : TrafficTables(report));
  const auto is_counted = [](const v1::NodeTraffic& node) { return node.missing().empty(); };
  return std::ranges::all_of(report.nodes(), is_counted) ? 0 : kExitFailure;
}

// A node that is busy for a moment must not end a long scan.
Result<v1::KeyScan> AskAboutScan(const OperatorClient& asked, const v1::InquiryRequest& request) {
  Retry retry({.delay = std::chrono::milliseconds(200), .timeout = std::chrono::seconds(10)});
  for (;;) {
    const Result<v1::InquiryResponse> response = asked.Inquire(request);
    if (response && !response->nodes().empty() && response->nodes(0).has_key_scan())
      return response->nodes(0).key_scan();
    const bool is_too_old = !response && response.error().code() == ErrorCode::kFailedPrecondition;
    if (!is_too_old && retry.Wait()) continue;
    if (!response) return std::unexpected(response.error());
    return MakeError(ErrorCode::kUnavailable, asked.address() + " does not report on the scan");
  }
}

Result<v1::KeyScan> AwaitScan(const OperatorClient& asked, const TopFlags& flags) {
  SESHAT_TRY_ASSIGN(const v1::StatusReport status, asked.GetStatus());
  v1::InquiryRequest request;
  request.add_node_ids(status.node_id());
  v1::KeyScanQuestion& question = *request.mutable_key_scan();
  question.set_start(true);
  question.mutable_rule()->set_delimiter(flags.delimiter);
  question.mutable_rule()->set_depth(flags.depth);
  SESHAT_TRY_ASSIGN(v1::KeyScan scan, AskAboutScan(asked, request));
  question.set_start(false);
  ProgressLine progress;
  Retry poll({.delay = std::chrono::milliseconds(250)});
  for (int polls = 1; scan.running() && poll.Wait(); ++polls) {
    SESHAT_TRY_ASSIGN(const v1::KeyScan later, AskAboutScan(asked, request));
    if (later.started_ms() == scan.started_ms()) {
      scan = later;
    } else {
      scan.set_running(false);
      scan.set_problem("another scan has replaced it, or the node has restarted");
    }
    if (polls % 8 == 0) progress.Show({fmt::format("scanned {} keys", scan.keys())});
  }
  return scan;
}

CommandResult ShowSizes(const OperatorClient& asked, const TopFlags& flags, bool as_json) {
  const Result<v1::KeyScan> found = AwaitScan(asked, flags);
  if (!found) return NoAnswer(found.error());
  const v1::KeyScan scan = ForDisplay(*found, flags.limit);
  if (as_json) fmt::print("{}", ToJson(scan));
  if (!scan.problem().empty())
    return Fail(kExitFailure, "the scan is incomplete: " + scan.problem());
  if (!as_json) fmt::print("{}", SizeTables(scan));
  return 0;
}

}  // namespace

void AddTopCommand(CLI::App& app) {
  CLI::App& top = *app.add_subcommand(
      "top", "Show the busiest keys, commands and clients, or the largest keys");
  const auto flags = std::make_shared<TopFlags>();
  const CLI::Validator up_to_100 = Allow("1 to 100", [](const std::string& text) {
    const std::int64_t number = ParseInteger(text).value_or(0);
    return number >= 1 && number <= 100;
  });
  AddOption(top, "--limit", flags->limit, "N", "Rows of each table; default 10")->check(up_to_100);
  CLI::Option* const big =
      top.add_flag("--big", flags->big, "Scan for the largest keys and the bytes by prefix");
  AddOption(top, "--delimiter", flags->delimiter, "TEXT", "With --big: ends a prefix; default ':'")
      ->check(Allow("1 to 16 bytes",
                    [](const std::string& text) { return !text.empty() && text.size() <= 16; }))
      ->needs(big);
  AddOption(top, "--depth", flags->depth, "N", "With --big: delimiters in a prefix; default 1")
      ->check(up_to_100)
      ->needs(big);
  SetOperatorAction(top, [flags](const OperatorClient& asked, bool as_json) {
    return (flags->big ? ShowSizes : ShowTraffic)(asked, *flags, as_json);
  });
}

}  // namespace seshat
