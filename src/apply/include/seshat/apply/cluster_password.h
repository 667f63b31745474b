// ClusterPassword: the password that the cluster took from its nodes' password files. It is the
// password of `default` until ACL SETUSER changes that user.
//
// The row remembers each node's last file, so that only an edit of a file changes the password. A
// node that joins or restarts with an outdated file cannot bring a revoked password back.
#pragma once

#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/commands/command_spec.h"

namespace seshat {

// The row is stored among the users, under a name that no user can have.
inline constexpr std::string_view kClusterPasswordName;

// Internal; needs kFeatureLevelBounded. A node reports its password file:
//   SESHAT.PASSWORDFILE cluster-id node-id rules founder|joined
inline constexpr std::string_view kReportPasswordFile = "seshat.passwordfile";

// Threads: a value type.
struct ClusterPassword {
  std::string rules = {};       // of `default`, encoded like a user's row; empty: no password
  std::string cluster_id = {};  // that `files` belong to; a restored cluster has a new id
  std::map<std::string, std::string, std::less<>> files = {};  // rules by decimal node id

  // An empty row gives the empty value. Errors: kCorruption.
  static Result<ClusterPassword> Decode(std::string_view row);
  std::string Encode() const;
};

std::span<const CommandSpec> ClusterPasswordCommands();

}  // namespace seshat
