#include "seshat/apply/cluster_password.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <ranges>
#include <set>
#include <utility>
#include <vector>

#include "seshat/base/integer_text.h"
#include "seshat/base/wire_format.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"

namespace seshat {
namespace {

// The names of fields that stand among the files, whose own names are numbers.
constexpr std::string_view kChangedAtField = "changed";
constexpr std::string_view kRevokedField = "revoked";
constexpr std::size_t kRevokedMax = 64;
constexpr std::string_view kUserOfPasswordFile = "default";

// The rules of a user's row, apart by whether they say which passwords it accepts.
struct SplitRules {
  explicit SplitRules(std::string_view row) {
    for (std::size_t end = row.find('\0'); end != std::string_view::npos; end = row.find('\0')) {
      const std::string_view rule = row.substr(0, end);
      if (rule.starts_with('#') || rule == "nopass") {
        passwords.emplace(rule);
      } else {
        others.append(rule) += '\0';
      }
      row.remove_prefix(end + 1);
    }
  }

  std::set<std::string> passwords;
  std::string others;
};

Row& RowOfUser(Keyspace& rows, std::string_view name) {
  return rows.Find(std::string(kUserRowPrefix).append(name));
}

void WriteUserRow(Keyspace& rows, std::string_view name, std::string rules) {
  rows.Edit(RowOfUser(rows, name)) = rules;
  rows.events().users.push_back({.name = std::string(name), .rules = std::move(rules)});
}

ClusterPassword ReadClusterPassword(Keyspace& rows) {
  Result<ClusterPassword> password =
      ClusterPassword::Decode(RowOfUser(rows, kClusterPasswordName).bytes);
  if (!password) throw StoreFailure{std::move(password).error()};
  return *std::move(password);
}

bool IsOutdatedFile(const ClusterPassword& password, const SplitRules& file, UnixMillis edited_at) {
  return edited_at < password.changed_at ||
         std::ranges::any_of(
             password.revoked,
             [&](const std::string& hash) { return file.passwords.contains(hash); });
}

Reply ReportPasswordFile(Transaction& txn, Arguments args) {
  const std::string_view cluster_id = args[1];
  const std::string_view rules = args[3];
  const bool is_founder = args[4] == "founder";
  Keyspace& rows = txn.rows();
  if (args.size() > 5 && !rows.AtLevel(kFeatureLevelKeptReplies)) {
    return Reply::Error("TRYAGAIN the shard is below feature level 5; not applied");
  }
  ClusterPassword password = ReadClusterPassword(rows);
  const bool is_new_cluster = password.cluster_id != cluster_id;
  // A change below kFeatureLevelKeptReplies has left no record of the password that it revoked.
  const bool is_file_of_source =
      is_new_cluster && std::ranges::count(std::views::values(password.files), rules) > 0;
  if (is_new_cluster) password.files.clear();
  password.cluster_id = cluster_id;
  std::string& last_file = password.files[std::string(args[2])];
  const bool was_edited = !last_file.empty() && last_file != rules;
  last_file = rules;
  bool applies = password.rules.empty() || was_edited || (is_new_cluster && is_founder);

  const std::string stored(args.size() > 5 ? RowOfUser(rows, kUserOfPasswordFile).bytes.view()
                                           : "");
  if (!stored.empty()) {
    const SplitRules user(stored);
    const SplitRules file(rules);
    const bool is_open = user.passwords.contains("nopass");
    const UnixMillis edited_at{ParseInteger(args[5]).value_or(0)};
    if (is_open) {
      applies = is_new_cluster || edited_at >= password.changed_at;
    } else {  // the first file of a node that has joined does not replace a password
      applies = applies && (was_edited || (is_founder && !is_file_of_source)) &&
                !IsOutdatedFile(password, file, edited_at);
    }
    // During a rotation, the user has a second password.
    if (applies && !std::ranges::includes(user.passwords, file.passwords)) {
      std::string changed;
      for (const std::string& hash : file.passwords) changed.append(hash) += '\0';
      WriteUserRow(rows, kUserOfPasswordFile, changed + user.others);
      rows.events().users.back().ends_connections = is_open;
    }
  }
  if (applies) password.rules = rules;
  WriteUserRow(rows, kClusterPasswordName, password.Encode());
  return Reply::Ok();
}

}  // namespace

void NoteChangeOfPassword(Transaction& txn, std::string_view name, std::string_view rules) {
  Keyspace& rows = txn.rows();
  if (name != kUserOfPasswordFile || !rows.AtLevel(kFeatureLevelKeptReplies)) return;
  ClusterPassword password = ReadClusterPassword(rows);
  const Row& row = RowOfUser(rows, name);
  std::set<std::string> before =
      SplitRules(row.exists() ? row.bytes.view() : password.rules).passwords;
  if (!row.exists() && before.empty()) before = {"nopass"};
  const std::set<std::string> after = SplitRules(rules).passwords;
  if (before == after) return;
  password.changed_at = txn.ToWall(txn.now());
  std::erase_if(password.revoked, [&](const std::string& hash) { return after.contains(hash); });
  before.erase("nopass");
  std::ranges::set_difference(before, after, std::back_inserter(password.revoked));
  while (password.revoked.size() > kRevokedMax) password.revoked.erase(password.revoked.begin());
  WriteUserRow(rows, kClusterPasswordName, password.Encode());
}

Result<ClusterPassword> ClusterPassword::Decode(std::string_view row) {
  if (row.empty()) return ClusterPassword();
  const auto malformed = [] {
    return MakeError(ErrorCode::kCorruption, "the row of the cluster's password does not decode");
  };
  std::vector<std::string> fields;
  for (std::string_view field; !row.empty(); fields.emplace_back(field)) {
    if (!TakeWithLength(row, field)) return malformed();
  }
  if (fields.size() % 2 != 0) return malformed();
  ClusterPassword password{.rules = fields[0], .cluster_id = fields[1]};
  for (std::size_t i = 2; i < fields.size(); i += 2) {
    if (fields[i] == kChangedAtField) {
      password.changed_at = {ParseInteger(fields[i + 1]).value_or(0)};
    } else if (fields[i] == kRevokedField) {
      password.revoked.push_back(fields[i + 1]);
    } else {
      password.files[fields[i]] = fields[i + 1];
    }
  }
  return password;
}

std::string ClusterPassword::Encode() const {
  std::string row;
  AppendWithLength(row, rules);
  AppendWithLength(row, cluster_id);
  const auto append = [&](std::string_view name, std::string_view value) {
    AppendWithLength(row, name);
    AppendWithLength(row, value);
  };
  for (const auto& [node, file] : files) append(node, file);
  if (changed_at != UnixMillis()) append(kChangedAtField, std::to_string(changed_at.value));
  for (const std::string& hash : revoked) append(kRevokedField, hash);
  return row;
}

std::span<const CommandSpec> ClusterPasswordCommands() {
  // kBetweenNodes: limits.value_bytes_max does not apply to its arguments.
  constexpr auto kFlags = CommandFlag::kWrite | CommandFlag::kBetweenNodes;
  static constexpr CommandSpec kCommands[] = {
      {.full_name = kReportPasswordFile,
       .arity = -5,
       .flags = kFlags,
       .run = ReportPasswordFile,
       .level = kFeatureLevelBounded},
  };
  return kCommands;
}

}  // namespace seshat
