// ClusterPassword: what decides whether a node's password file sets the password of `default`.
//
// The row remembers each node's last file, so that only an edit of a file counts. It also remembers
// when a command last changed the password, and which passwords commands have revoked. So a node
// that joins or restarts with an outdated file cannot bring a revoked password back.
#pragma once

#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/time.h"
#include "seshat/commands/command_spec.h"

namespace seshat {

// The row is stored among the users, under a name that no user can have.
inline constexpr std::string_view kClusterPasswordName;

// Internal; needs kFeatureLevelBounded. A node reports its password file:
//   SESHAT.PASSWORDFILE cluster-id node-id rules founder|joined [edited-at-ms]
// The time needs kFeatureLevelKeptReplies. Without it, the row of `default` never changes.
inline constexpr std::string_view kReportPasswordFile = "seshat.passwordfile";

// Threads: a value type.
struct ClusterPassword {
  std::string rules = {};       // of `default`, encoded like a user's row; empty: no password
  std::string cluster_id = {};  // that `files` belong to; a restored cluster has a new id
  std::map<std::string, std::string, std::less<>> files = {};  // rules by decimal node id
  // From kFeatureLevelKeptReplies on: the last change of the password by a command, and the hashes
  // that commands have revoked, the newest last.
  UnixMillis changed_at = {};
  std::vector<std::string> revoked = {};

  // An empty row gives the empty value. Errors: kCorruption.
  static Result<ClusterPassword> Decode(std::string_view row);
  std::string Encode() const;
};

// Call it before a command writes `rules` to the row of the user `name`.
void NoteChangeOfPassword(Transaction& txn, std::string_view name, std::string_view rules);

std::span<const CommandSpec> ClusterPasswordCommands();

}  // namespace seshat
