// Users: who may connect to this node, and what they may do.
//
// Users are rows of the first data group (apply/script_round.h): what ACL SETUSER changes
// through any node is applied on all of them, and told here. `default` has no row until somebody
// changes it. Until then it has the ClusterPassword or, without one, this node's configured
// password. Source: Redis 7.0.15, acl.c;
// docs/design.md#users.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/apply/cluster_password.h"
#include "seshat/apply/script_round.h"
#include "seshat/apply/user_digests.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/locked_pointer.h"
#include "seshat/base/mutex.h"
#include "seshat/clients/user_rules.h"
#include "seshat/keyspace/client_events.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// Lives as long as a connection is this user, also when it has been deleted.
// Threads: thread-safe.
class User {
 public:
  User(std::string its_name, UserRules rules)
      : name(std::move(its_name)), identity(rules.id().empty() ? name : name + " " + rules.id()) {
    Set(std::make_shared<const UserRules>(std::move(rules)));
  }

  const std::string name;
  const std::string identity;  // for CommandOrigin::user: the name, and the id if it has one

  // Asked before every command.
  bool MayDoEverything() const { return may_do_everything_.load(); }
  std::shared_ptr<const UserRules> rules() const { return rules_.Load(); }
  // Whether the cluster has changed or deleted this user, and this node has not applied that yet.
  bool IsOutdated() const { return is_outdated_.load(); }

 private:
  friend class Users;

  void Set(std::shared_ptr<const UserRules> rules) {
    may_do_everything_.store(rules->AllowsEverything());
    rules_.Store(std::move(rules));
  }

  std::atomic<bool> may_do_everything_{false};
  std::atomic<bool> is_outdated_{false};
  LockedPointer<std::shared_ptr<const UserRules>> rules_;
};

inline constexpr std::string_view kDefaultUser = "default";
inline constexpr std::string_view kUsersNotLoaded =
    "this node has not loaded the cluster's users yet";

// Threads: thread-safe.
class Users {
 public:
  // The rules of `user` have changed. Called under a lock.
  using OnChange = std::function<void(const User& user, bool must_disconnect)>;

  // `default_is_fixed`: it stays as it is configured, whatever its row says.
  // Lifetime: `commands` outlives it.
  Users(const CommandTable& commands, std::string_view password, std::string_view raw_password,
        bool default_is_fixed, OnChange on_change);

  // ACL SETUSER and DELUSER, at the leader of the group that has the users.
  Result<Reply> SetUser(ScriptRound& round, Arguments arguments) const;
  static Result<Reply> DeleteUsers(ScriptRound& round, Arguments names);

  // What the log changes. Connections of a user that is removed are closed; subscribers, when they
  // may not listen any more.
  void Change(const std::vector<UserChange>& changes) SESHAT_EXCLUDES(mutex_);
  // All of them, as the group has them: when the node starts, and when another state took the place
  // of its own. Errors: the store's.
  Status Read(const StateStore& store, GroupId group) SESHAT_EXCLUDES(mutex_);

  // Sets User::IsOutdated by the cluster's `current` rows. Returns whether any user is outdated.
  bool MarkOutdated(const UserDigests& current) SESHAT_EXCLUDES(mutex_);

  // Whether the node has caught up with the cluster's users since its start (credential_sync.h).
  bool IsLoaded() const { return is_loaded_.load(); }
  void MarkLoaded() { is_loaded_.store(true); }
  // Whether the ClusterPassword has configured_default() as the last file of `node`.
  bool IsFileReported(std::string_view cluster_id, NodeId node, UnixMillis edited_at) const
      SESHAT_EXCLUDES(mutex_);
  bool DefaultHasRow() const SESHAT_EXCLUDES(mutex_);

  const std::shared_ptr<User>& default_user() const { return default_; }
  // Whether a client is `default` without a password.
  bool IsOpen() const { return is_open_.load(); }
  // Null: there is none.
  std::shared_ptr<User> Find(std::string_view name) const SESHAT_EXCLUDES(mutex_);
  // Null: there is none, it is off, or the password is wrong.
  std::shared_ptr<User> Authenticate(std::string_view name, std::string_view password) const
      SESHAT_EXCLUDES(mutex_);
  // Whose rights a script has that came with a command. Null: all rights.
  std::shared_ptr<const User> CallerOf(const CommandOrigin& origin) const SESHAT_EXCLUDES(mutex_);
  // Ascending by name.
  std::vector<std::shared_ptr<User>> All() const SESHAT_EXCLUDES(mutex_);

  // `default` by this node's configuration.
  const UserRules& configured_default() const { return configured_default_; }

 private:
  UserRules DefaultWithoutRow(const ClusterPassword& password) const;
  // Whether `row`, after changes that this node has not seen, is known to be that of `user`.
  bool IsRowOf(const User& user, std::string_view row) const;
  void Set(const std::string& name, std::string_view rules) SESHAT_REQUIRES(mutex_);
  Status SetClusterPassword(std::string_view row) SESHAT_REQUIRES(mutex_);

  const CommandNames names_;
  const OnChange on_change_;
  const UserRules configured_default_;
  const bool default_is_fixed_;
  const std::shared_ptr<User> default_;
  std::atomic<bool> is_open_{false};
  std::atomic<bool> is_loaded_{false};

  mutable Mutex mutex_;
  std::map<std::string, std::shared_ptr<User>, std::less<>> users_ SESHAT_GUARDED_BY(mutex_);
  UserDigests digests_ SESHAT_GUARDED_BY(mutex_);
  ClusterPassword cluster_password_ SESHAT_GUARDED_BY(mutex_);
  bool default_has_row_ SESHAT_GUARDED_BY(mutex_) = false;
};

}  // namespace seshat
