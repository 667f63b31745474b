#include "seshat/clients/users.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <ranges>
#include <utility>

#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/keyspace/key_layout.h"

namespace seshat {
namespace {

constexpr std::size_t kUsersMax = 10'000;
constexpr std::size_t kUserBytesMax = 16 << 10;  // of the name and the row

std::optional<std::int64_t> FindUserDigest(const UserDigests& digests, std::string_view name) {
  auto found = digests.find(name);
  if (found == digests.end() && name == kDefaultUser) found = digests.find(kClusterPasswordName);
  return found == digests.end() ? std::nullopt : std::optional(found->second);
}

}  // namespace

UserRules Users::DefaultWithoutRow(const ClusterPassword& password) const {
  return password.rules.empty() ? configured_default_ : UserRules::Decode(names_, password.rules);
}

Result<Reply> Users::SetUser(ScriptRound& round, Arguments arguments) const {
  const std::string_view name = arguments[2];
  if (HasBlanks(name)) {
    return Reply::Error("ERR Usernames can't contain spaces or null characters");
  }
  if (name.empty()) return Reply::Error("ERR a user needs a name");
  for (const std::string_view rule : arguments.subspan(3)) {
    if (rule.empty() || !std::string_view("~%&(").contains(rule.front())) continue;
    for (const auto word : std::views::split(rule, ' ')) {  // a selector has several
      if (auto refusal = RefusalOfPattern(std::string_view(word))) return *std::move(refusal);
    }
  }
  SESHAT_TRY_ASSIGN(const std::optional<std::string> known, round.FindText(TextKind::kUser, name));
  UserRules rules = known ? UserRules::Decode(names_, *known) : UserRules(names_);
  if (!known && name == kDefaultUser) {
    SESHAT_TRY_ASSIGN(const std::optional<std::string> stored,
                      round.FindText(TextKind::kUser, kClusterPasswordName));
    SESHAT_TRY_ASSIGN(const ClusterPassword password, ClusterPassword::Decode(stored.value_or("")));
    rules = DefaultWithoutRow(password);
  } else if (!known) {
    rules.set_id(fmt::format("{:016x}", round.NextSeed()));
  }
  if (const std::optional<std::string> problem = rules.Change(arguments.subspan(3))) {
    return ErrorQuoting("ERR " + *problem);
  }
  const std::string row = rules.Encode();
  if (name.size() + row.size() > kUserBytesMax) {
    return Reply::Error(
        fmt::format("ERR the name and the rules of a user may take {} bytes", kUserBytesMax));
  }
  if (!known) {
    SESHAT_TRY_ASSIGN(const std::vector<std::string> users, round.Texts(TextKind::kUser));
    SESHAT_TRY_ASSIGN(const std::optional<std::string> password,
                      round.FindText(TextKind::kUser, kClusterPasswordName));
    if (users.size() >= kUsersMax + (password ? 1 : 0)) {
      return Reply::Error(fmt::format("ERR there are {} users, which is the limit", kUsersMax));
    }
  }
  return round.SetText(TextKind::kUser, name, row);
}

Result<Reply> Users::DeleteUsers(ScriptRound& round, Arguments names) {
  if (std::ranges::find(names, kDefaultUser) != names.end()) {
    return Reply::Error("ERR The 'default' user cannot be removed");
  }
  std::int64_t deleted = 0;
  for (std::string_view name : names) {
    SESHAT_TRY_ASSIGN(const std::optional<std::string> known,
                      round.FindText(TextKind::kUser, name));
    if (!known || name == kClusterPasswordName) continue;
    SESHAT_TRY(round.SetText(TextKind::kUser, name, ""));
    ++deleted;
  }
  return Reply::Integer(deleted);
}

Users::Users(const CommandTable& commands, std::string_view password, std::string_view raw_password,
             bool default_is_fixed, OnChange on_change)
    : names_(commands),
      on_change_(std::move(on_change)),
      configured_default_(UserRules::OfDefault(names_, password, raw_password)),
      default_is_fixed_(default_is_fixed),
      default_(std::make_shared<User>(std::string(kDefaultUser), configured_default_)),
      is_open_(configured_default_.needs_no_password()) {
  users_.emplace(kDefaultUser, default_);
}

void Users::Change(const std::vector<UserChange>& changes) {
  MutexLock lock(mutex_);
  for (const UserChange& change : changes) {
    digests_.erase(change.name);
    if (!change.rules.empty()) digests_[change.name] = DigestOfUserRow(change.rules);
    if (change.name == kClusterPasswordName) {
      const Status set = SetClusterPassword(change.rules);
      SESHAT_CHECK_MSG(set, "this node has just encoded it");
    } else {
      const bool was_open = IsLoaded() && IsOpen();
      Set(change.name, change.rules);
      if (change.ends_connections && was_open && !IsOpen()) {
        on_change_(*default_, /*must_disconnect=*/true);
      }
    }
  }
}

Status Users::SetClusterPassword(std::string_view row) {
  SESHAT_TRY_ASSIGN(cluster_password_, ClusterPassword::Decode(row));
  if (default_has_row_) return {};
  const bool was_open = IsLoaded() && IsOpen();
  Set(std::string(kDefaultUser), "");
  // Its clients got in only because this node has no password file.
  if (was_open && !IsOpen()) on_change_(*default_, /*must_disconnect=*/true);
  return {};
}

bool Users::IsFileReported(std::string_view cluster_id, NodeId node, UnixMillis edited_at) const {
  MutexLock lock(mutex_);
  // Also a file with the same password closes a user that was opened before it was written.
  if (default_has_row_ && default_->rules()->needs_no_password() &&
      cluster_password_.changed_at <= edited_at) {
    return false;
  }
  const auto file = cluster_password_.files.find(std::to_string(node.value()));
  return cluster_password_.cluster_id == cluster_id && file != cluster_password_.files.end() &&
         file->second == configured_default_.Encode();
}

bool Users::DefaultHasRow() const {
  MutexLock lock(mutex_);
  return default_has_row_;
}

Status Users::Read(const StateStore& store, GroupId group) {
  // What is applied meanwhile is told as soon as this has ended.
  MutexLock lock(mutex_);
  const Result<std::unique_ptr<StateView>> view = store.View(group);
  if (!view && view.error().code() == ErrorCode::kNotFound) return {};  // it has nothing yet
  if (!view) return std::unexpected(view.error());
  std::map<std::string, std::string, std::less<>> rows;
  const Status scanned = (*view)->Scan(kUserRowPrefix, PrefixEnd(kUserRowPrefix),
                                       [&](std::string_view row_key, std::string_view rules) {
                                         rows.emplace(row_key.substr(kUserRowPrefix.size()), rules);
                                         return true;
                                       });
  if (!scanned) return scanned;
  digests_.clear();
  for (const auto& [name, row] : rows) digests_[name] = DigestOfUserRow(row);
  if (const auto password = rows.extract(std::string(kClusterPasswordName))) {
    default_has_row_ = rows.contains(kDefaultUser);
    SESHAT_TRY(SetClusterPassword(password.mapped()));
  }
  std::vector<std::string> deleted;
  for (const auto& [name, user] : users_) {
    const auto row = rows.find(name);
    if (row == rows.end() || !IsRowOf(*user, row->second)) deleted.push_back(name);
  }
  for (const std::string& name : deleted) Set(name, "");
  for (const auto& [name, rules] : rows) Set(name, rules);
  return {};
}

bool Users::MarkOutdated(const UserDigests& current) {
  MutexLock lock(mutex_);
  bool has_outdated = false;
  for (const auto& [name, user] : users_) {
    if (user == default_ && default_is_fixed_) continue;
    const bool is_outdated = FindUserDigest(digests_, name) != FindUserDigest(current, name);
    if (!user->is_outdated_.exchange(is_outdated) && is_outdated) {
      on_change_(*user, /*must_disconnect=*/false);
    }
    has_outdated = has_outdated || is_outdated;
  }
  return has_outdated;
}

bool Users::IsRowOf(const User& user, std::string_view row) const {
  if (user.name == kDefaultUser) return true;
  const UserRules stored = UserRules::Decode(names_, row);
  const std::shared_ptr<const UserRules> known = user.rules();
  // Without an id, any change may have been a deletion.
  return known->id().empty() ? stored.Encode() == known->Encode() : stored.id() == known->id();
}

void Users::Set(const std::string& name, std::string_view rules) {
  const bool is_default = name == kDefaultUser;
  if (is_default && default_is_fixed_) return;
  if (is_default) default_has_row_ = !rules.empty();
  const auto known = users_.find(name);
  const bool is_removed = rules.empty() && !is_default;
  if (is_removed && known == users_.end()) return;
  UserRules changed = rules.empty() && is_default ? DefaultWithoutRow(cluster_password_)
                                                  : UserRules::Decode(names_, rules);
  if (is_default) is_open_.store(changed.is_on() && changed.needs_no_password());
  if (known == users_.end()) {
    users_.emplace(name, std::make_shared<User>(name, std::move(changed)));
    return;
  }
  const std::shared_ptr<User> user = known->second;
  if (!is_removed && changed.Encode() == user->rules()->Encode()) return;
  user->Set(std::make_shared<const UserRules>(std::move(changed)));
  if (is_removed) users_.erase(known);
  on_change_(*user, is_removed);
}

std::shared_ptr<User> Users::Find(std::string_view name) const {
  MutexLock lock(mutex_);
  const auto found = users_.find(name);
  return found == users_.end() ? nullptr : found->second;
}

std::shared_ptr<User> Users::Authenticate(std::string_view name, std::string_view password) const {
  std::shared_ptr<User> user = Find(name);
  if (user == nullptr) return nullptr;
  const std::shared_ptr<const UserRules> rules = user->rules();
  return rules->is_on() && rules->Accepts(password) ? user : nullptr;
}

std::shared_ptr<const User> Users::CallerOf(const CommandOrigin& origin) const {
  if (origin.user.empty()) return nullptr;
  const std::string_view name = origin.user.substr(0, origin.user.find(' '));
  std::shared_ptr<const User> user = Find(name);
  if (user != nullptr && user->identity == origin.user) return user;
  // One that was deleted meanwhile has no rights.
  return std::make_shared<User>(std::string(name), UserRules(names_));
}

std::vector<std::shared_ptr<User>> Users::All() const {
  MutexLock lock(mutex_);
  return {std::from_range, users_ | std::views::values};
}

}  // namespace seshat
