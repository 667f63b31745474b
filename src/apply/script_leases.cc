#include "seshat/apply/script_leases.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "seshat/base/big_endian.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/transaction.h"

namespace seshat {
namespace {

// Both are part of the format. The pause after a revocation lets the waiting changes through.
constexpr std::uint64_t kLeasePauseMs = 1000;
// The leases of nodes that have died stay listed until the next revocation.
constexpr std::size_t kLeasesMax = 512;

void StoreLeases(Keyspace& rows, const ScriptLeases& leases) {
  rows.Edit(rows.Find(kScriptLeasesRowKey)) = leases.Encode();
}

Reply RevokeLeases(Transaction& txn, Arguments /*args*/) {
  ScriptLeases leases = ScriptLeases::Read(txn.rows());
  leases.are_revoked = !leases.ids.empty();
  StoreLeases(txn.rows(), leases);
  std::vector<Reply> ids;
  for (const std::int64_t id : leases.ids) ids.push_back(Reply::Integer(id));
  return Reply::Array(std::move(ids));
}

Reply AcquireLease(Transaction& txn, Arguments args) {
  const AppliedState& applied = txn.rows().applied();
  ScriptLeases leases = ScriptLeases::Read(txn.rows());
  if (leases.are_revoked || leases.ids.size() >= kLeasesMax) return RevokeLeases(txn, args);
  // A batch that has locked the texts may have found no lease, and be about to change them.
  const bool is_locked = applied.shard.Check({.texts = true}).has_value();
  if (is_locked || applied.steady_ms < leases.paused_until_ms) return Reply::Array({});
  leases.ids.push_back(static_cast<std::int64_t>(applied.revision.value()));
  StoreLeases(txn.rows(), leases);
  return Reply::Integer(leases.ids.back());
}

Reply ReleaseLeases(Transaction& txn, Arguments args) {
  ScriptLeases leases = ScriptLeases::Read(txn.rows());
  for (const std::string_view id : args.subspan(1)) std::erase(leases.ids, ToInteger(id));
  if (leases.are_revoked && leases.ids.empty()) {
    leases = {.paused_until_ms = txn.rows().applied().steady_ms + kLeasePauseMs};
  }
  StoreLeases(txn.rows(), leases);
  return Reply::Ok();
}

}  // namespace

Result<ScriptLeases> ScriptLeases::Decode(std::string_view row) {
  if (row.empty()) return ScriptLeases();
  if (row.size() < 9 || row.size() % 8 != 1) {
    return MakeError(ErrorCode::kCorruption, "the row of the script leases does not decode");
  }
  ScriptLeases leases{.are_revoked = row[0] != 0,
                      .paused_until_ms = ReadBigEndian64(row.substr(1))};
  for (row.remove_prefix(9); !row.empty(); row.remove_prefix(8)) {
    leases.ids.push_back(static_cast<std::int64_t>(ReadBigEndian64(row)));
  }
  return leases;
}

ScriptLeases ScriptLeases::Read(Keyspace& rows) {
  Result<ScriptLeases> leases = Decode(rows.Find(kScriptLeasesRowKey).bytes);
  if (!leases) throw StoreFailure{std::move(leases).error()};
  return *std::move(leases);
}

std::string ScriptLeases::Encode() const {
  std::string row(1, static_cast<char>(are_revoked));
  AppendBigEndian64(row, paused_until_ms);
  for (const std::int64_t id : ids) AppendBigEndian64(row, static_cast<std::uint64_t>(id));
  return row;
}

bool ScriptLeases::MayRenew(std::int64_t id) const {
  return !are_revoked && std::ranges::count(ids, id) > 0;
}

std::span<const CommandSpec> ScriptLeaseCommands() {
  constexpr auto kFlags = CommandFlag::kWrite | CommandFlag::kBetweenNodes;
  constexpr FeatureLevel kLevel = kFeatureLevelResilient;
  static constexpr CommandSpec kCommands[] = {
      {.full_name = kAcquireLease,
       .arity = 1,
       .flags = kFlags,
       .run = AcquireLease,
       .level = kLevel},
      {.full_name = kReleaseLeases,
       .arity = -2,
       .flags = kFlags,
       .run = ReleaseLeases,
       .level = kLevel},
      {.full_name = kRevokeLeases,
       .arity = 1,
       .flags = kFlags,
       .run = RevokeLeases,
       .level = kLevel},
  };
  return kCommands;
}

}  // namespace seshat
