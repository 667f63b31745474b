// The leases under which nodes trust their own copy of shard 1's scripts, functions and users.
//
// Shard 1 lists them in one row, and none of these texts changes while the list has an entry. Time
// is not part of the state: see the service's ScriptLease. Source: docs/design.md#script-leases.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/keyspace/shard_state.h"

namespace seshat {

inline constexpr std::string_view kScriptLeasesRowKey{
    "\xff\xff"
    "leases"};

// Replies with the id of a new lease; else with an array of the revoked ones, which may be empty.
inline constexpr std::string_view kAcquireLease = "seshat.acquirelease";
// Revokes all leases, and replies with an array of their ids.
inline constexpr std::string_view kRevokeLeases = "seshat.revokeleases";
// id [id ...]. Pre: their holders have stopped using them.
inline constexpr std::string_view kReleaseLeases = "seshat.releaseleases";

// Interrupts a ScriptRound that would change texts. Its caller has the leases revoked, and the
// client's node repeats the command after a pause.
inline constexpr TurnedAway kTextsAreLeased = TurnedAway::kNotYet;

// Threads: a value type.
struct ScriptLeases {
  // An empty row has no leases. Errors: kCorruption.
  static Result<ScriptLeases> Decode(std::string_view row);
  // Throws StoreFailure.
  static ScriptLeases Read(Keyspace& rows);
  std::string Encode() const;

  bool MayRenew(std::int64_t id) const;

  bool are_revoked = false;            // until the last one is released
  std::uint64_t paused_until_ms = 0;   // no lease is granted before this AppliedState::steady_ms
  std::vector<std::int64_t> ids = {};  // none is used twice
};

std::span<const CommandSpec> ScriptLeaseCommands();

}  // namespace seshat
