#include "console_top.h"

#include <cstddef>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "seshat/admin/top_output.h"
#include "seshat/v1/inquiry.pb.h"
#include "seshat/v1/top.pb.h"

namespace seshat {
namespace {

constexpr std::size_t kRankingRowsMax = 20;

// `to_json` returns null for a row to leave out.
nlohmann::json RankingJson(const auto& rows, const auto& to_json) {
  nlohmann::json ranking = nlohmann::json::array();
  for (const auto& row : rows) {
    if (ranking.size() == kRankingRowsMax) break;
    if (nlohmann::json shown = to_json(row); !shown.is_null()) ranking.push_back(std::move(shown));
  }
  return ranking;
}

// `row`: a KeyTraffic or KeySize, whose key may be cut.
nlohmann::json RankedKeyJson(const auto& row) {
  nlohmann::json key = KeyNameJson(row.key());
  if (row.key_bytes() > row.key().size()) {
    key["name"]["omitted_bytes"] = row.key_bytes() - row.key().size();
    key["id"] = nullptr;
  }
  key["db"] = row.database();
  key["shard_id"] = row.shard_id();
  return key;
}

// A cut name may match a pattern that the whole name does not.
bool MaySeeTraffic(const ConsoleSession& session, const v1::KeyTraffic& row) {
  const Permission needed =
      row.key_bytes() > row.key().size() ? Permission::kGrantedForAllKeys : Permission::kGranted;
  return session.PermissionFor({"OBJECT", "FREQ", row.key()}) >= needed &&
         (row.database() == 0 || session.MayRun({"SELECT", std::to_string(row.database())}));
}

}  // namespace

nlohmann::json ListBusiest(const ConsoleSession& session, InquirySource& inquiry) {
  v1::InquiryRequest request;
  request.mutable_traffic();
  const v1::TrafficReport report = MergeTraffic(inquiry.Ask(request));
  nlohmann::json body = {{"window_ms", report.window_ms()},
                         {"calls", report.calls()},
                         {"keys", nullptr},
                         {"commands", nullptr},
                         {"clients", nullptr},
                         {"missing", nlohmann::json::array()}};
  for (const v1::NodeTraffic& node : report.nodes()) {
    if (node.missing().empty()) continue;
    body["missing"].push_back({{"node_id", node.node_id()}, {"reason", node.missing()}});
  }
  if (session.MayRun({"SCAN", "0"}) &&
      session.PermissionFor({"OBJECT", "FREQ", ""}) != Permission::kCommandDenied) {
    body["keys"] = RankingJson(report.keys(), [&](const v1::KeyTraffic& row) -> nlohmann::json {
      if (!MaySeeTraffic(session, row)) return nullptr;
      nlohmann::json key = RankedKeyJson(row);
      key["calls"] = row.calls();
      key["writes"] = row.writes();
      return key;
    });
  }
  if (session.MayRun({"INFO", "commandstats"})) {
    body["commands"] = RankingJson(report.commands(), [](const v1::CommandTraffic& row) {
      return nlohmann::json{{"command", row.command()}, {"calls", row.calls()}};
    });
  }
  if (session.MayRun({"CLIENT", "LIST"})) {
    body["clients"] = RankingJson(report.clients(), [](const v1::ClientTraffic& row) {
      return nlohmann::json{{"host", EscapeUserText(row.host())},
                            {"user", EscapeUserText(row.user())},
                            {"name", EscapeUserText(row.name())},
                            {"calls", row.calls()}};
    });
  }
  return body;
}

ConsoleResult<nlohmann::json> ListLargest(const ConsoleSession& session, const ConsoleQuery& query,
                                          Service& service) {
  // Totals and prefixes cover all keys. A rule for one database, such as +select|1, denies "any".
  if (!session.MayRun({"SCAN", "0"}) || !session.MayRun({"SELECT", "any"}) ||
      session.PermissionFor({"TYPE", "any"}) != Permission::kGrantedForAllKeys ||
      session.PermissionFor({"MEMORY", "USAGE", "any"}) != Permission::kGrantedForAllKeys) {
    return ConsoleRefusal(
        "NOPERM The scan needs the rights to run SELECT, SCAN, TYPE and MEMORY USAGE on all keys");
  }
  v1::KeyScanQuestion question;
  question.set_start(query("start") == "1");
  const v1::KeyScan scan = service.ScanKeys(question);
  nlohmann::json body = {
      {"started_ms", scan.started_ms()}, {"running", scan.running()},
      {"problem", scan.problem()},       {"keys", scan.keys()},
      {"bytes", scan.bytes()},           {"prefixes_overflowed", scan.prefixes_overflowed()}};
  body["largest_keys"] = RankingJson(scan.largest_keys(), [](const v1::KeySize& row) {
    nlohmann::json key = RankedKeyJson(row);
    key["type"] = row.type();
    key["bytes"] = row.bytes();
    return key;
  });
  body["prefixes"] = RankingJson(scan.prefixes(), [](const v1::PrefixSize& row) {
    return nlohmann::json{{"prefix", ExcerptJson(row.prefix())},
                          {"db", row.database()},
                          {"keys", row.keys()},
                          {"bytes", row.bytes()}};
  });
  return body;
}

}  // namespace seshat
