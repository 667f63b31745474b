#include "seshat/apply/cluster_password.h"

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "seshat/base/wire_format.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"

namespace seshat {
namespace {

Reply ReportPasswordFile(Transaction& txn, Arguments args) {
  const std::string_view cluster_id = args[1];
  const std::string_view rules = args[3];
  const bool is_founder = args[4] == "founder";
  Keyspace& rows = txn.rows();
  Row& row = rows.Find(std::string(kUserRowPrefix).append(kClusterPasswordName));
  Result<ClusterPassword> password = ClusterPassword::Decode(row.bytes);
  if (!password) throw StoreFailure{std::move(password).error()};

  const bool is_new_cluster = password->cluster_id != cluster_id;
  if (is_new_cluster) password->files.clear();
  password->cluster_id = cluster_id;
  std::string& last_file = password->files[std::string(args[2])];
  const bool was_edited = !last_file.empty() && last_file != rules;
  last_file = rules;
  if (password->rules.empty() || was_edited || (is_new_cluster && is_founder)) {
    password->rules = rules;
  }

  std::string encoded = password->Encode();
  rows.Edit(row) = encoded;
  rows.events().users.push_back(
      {.name = std::string(kClusterPasswordName), .rules = std::move(encoded)});
  return Reply::Ok();
}

}  // namespace

Result<ClusterPassword> ClusterPassword::Decode(std::string_view row) {
  if (row.empty()) return ClusterPassword();
  const auto malformed = [] {
    return MakeError(ErrorCode::kCorruption, "the row of the cluster's password does not decode");
  };
  std::vector<std::string> fields;
  for (std::string_view field; !row.empty(); fields.emplace_back(field)) {
    if (!TakeWithLength(row, field)) return malformed();
  }
  if (fields.size() % 2 != 0 || fields[0].empty()) return malformed();
  ClusterPassword password{.rules = fields[0], .cluster_id = fields[1]};
  for (std::size_t i = 2; i < fields.size(); i += 2) password.files[fields[i]] = fields[i + 1];
  return password;
}

std::string ClusterPassword::Encode() const {
  std::string row;
  AppendWithLength(row, rules);
  AppendWithLength(row, cluster_id);
  for (const auto& [node, file] : files) {
    AppendWithLength(row, node);
    AppendWithLength(row, file);
  }
  return row;
}

std::span<const CommandSpec> ClusterPasswordCommands() {
  // kBetweenNodes: limits.value_bytes_max does not apply to its arguments.
  constexpr auto kFlags = CommandFlag::kWrite | CommandFlag::kBetweenNodes;
  static constexpr CommandSpec kCommands[] = {
      {.full_name = kReportPasswordFile,
       .arity = 5,
       .flags = kFlags,
       .run = ReportPasswordFile,
       .level = kFeatureLevelBounded},
  };
  return kCommands;
}

}  // namespace seshat
