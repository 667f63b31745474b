#include "seshat/admin/top_output.h"

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "seshat/base/byte_text.h"
#include "seshat/base/heavy_hitters.h"
#include "seshat/v1/inquiry.pb.h"

namespace seshat {
namespace {

template <typename Row>
void AddCalls(Row& sum, Row row) {
  row.set_calls(sum.calls() + row.calls());
  if constexpr (requires { row.writes(); }) row.set_writes(sum.writes() + row.writes());
  sum = std::move(row);
}

template <typename Id, typename Row>
void ListByCalls(std::map<Id, Row>& rows, google::protobuf::RepeatedPtrField<Row>& list) {
  for (auto& [id, row] : rows) list.Add(std::move(row));
  KeepHeaviest(list, rows.size(), &Row::calls);
}

std::string DisplayedName(std::string_view bytes, std::uint64_t whole_bytes = 0) {
  return EscapeUserText(bytes) + (whole_bytes > bytes.size() ? "..." : "");
}

}  // namespace

v1::TrafficReport MergeTraffic(const v1::InquiryResponse& response) {
  v1::TrafficReport sum;
  std::map<std::tuple<std::uint64_t, std::string, std::uint64_t>, v1::KeyTraffic> keys;
  std::map<std::string, v1::CommandTraffic> commands;
  std::map<std::tuple<std::string, std::string, std::string>, v1::ClientTraffic> clients;
  std::map<std::string, v1::PrefixTraffic> prefixes;
  for (const v1::InquiryAnswer& answer : response.nodes()) {
    if (!answer.has_traffic()) {
      v1::NodeTraffic& node = *sum.add_nodes();
      node.set_node_id(answer.node_id());
      node.set_missing(answer.missing().empty() ? "it does not sample" : answer.missing());
      continue;
    }
    const v1::TrafficReport& part = answer.traffic();
    sum.set_window_ms(part.window_ms());
    sum.set_calls(sum.calls() + part.calls());
    sum.mutable_nodes()->MergeFrom(part.nodes());
    for (const v1::KeyTraffic& row : part.keys())
      AddCalls(keys[{row.database(), row.key(), row.key_hash()}], row);
    for (const v1::CommandTraffic& row : part.commands()) AddCalls(commands[row.command()], row);
    for (const v1::ClientTraffic& row : part.clients())
      AddCalls(clients[{row.host(), row.user(), row.name()}], row);
    for (const v1::PrefixTraffic& row : part.spanning_prefixes())
      AddCalls(prefixes[row.prefix()], row);
  }
  ListByCalls(keys, *sum.mutable_keys());
  ListByCalls(commands, *sum.mutable_commands());
  ListByCalls(clients, *sum.mutable_clients());
  ListByCalls(prefixes, *sum.mutable_spanning_prefixes());
  return sum;
}

v1::TrafficReport ForDisplay(v1::TrafficReport report, std::size_t rows_max) {
  KeepHeaviest(*report.mutable_keys(), rows_max, &v1::KeyTraffic::calls);
  KeepHeaviest(*report.mutable_commands(), rows_max, &v1::CommandTraffic::calls);
  KeepHeaviest(*report.mutable_clients(), rows_max, &v1::ClientTraffic::calls);
  KeepHeaviest(*report.mutable_spanning_prefixes(), rows_max, &v1::PrefixTraffic::calls);
  for (v1::PrefixTraffic& row : *report.mutable_spanning_prefixes())
    row.set_prefix(DisplayedName(row.prefix()));
  for (v1::KeyTraffic& row : *report.mutable_keys())
    row.set_key(DisplayedName(row.key(), row.key_bytes()));
  for (v1::ClientTraffic& row : *report.mutable_clients()) {
    for (std::string* text :
         {row.mutable_host(), row.mutable_user(), row.mutable_name(), row.mutable_address()})
      *text = DisplayedName(*text);
  }
  return report;
}

v1::KeyScan ForDisplay(v1::KeyScan scan, std::size_t rows_max) {
  KeepHeaviest(*scan.mutable_largest_keys(), rows_max, &v1::KeySize::bytes);
  KeepHeaviest(*scan.mutable_prefixes(), rows_max, &v1::PrefixSize::bytes);
  for (v1::KeySize& row : *scan.mutable_largest_keys())
    row.set_key(DisplayedName(row.key(), row.key_bytes()));
  for (v1::PrefixSize& row : *scan.mutable_prefixes()) row.set_prefix(DisplayedName(row.prefix()));
  return scan;
}

}  // namespace seshat
