// UserRules: what a user may do, and who may be that user: what ACL SETUSER says, as a value.
// Source: Redis's documentation of ACL SETUSER.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/clients/command_names.h"
#include "seshat/commands/command_inspection.h"
#include "seshat/commands/command_spec.h"
#include "seshat/resp/request.h"

namespace seshat {

// Why a user may not run a command.
struct Denial {
  enum class Reason { kCommand, kKey, kChannel };
  Reason reason = Reason::kCommand;
  std::size_t place = 0;         // of the key or the channel, among the command's
  std::string_view object = {};  // it, or the command's full name

  // As ACL LOG names it.
  std::string_view ReasonName() const {
    if (reason == Reason::kCommand) return "command";
    return reason == Reason::kKey ? "key" : "channel";
  }
  // For an error reply, which does not repeat a key or a channel.
  std::string Message(std::string_view user) const;
  // For ACL DRYRUN.
  std::string DetailedMessage(std::string_view user) const;
};

// What is wrong with a rule, in Redis's words. Lifetime: for ever.
using RuleProblem = std::optional<std::string_view>;

// Commands, and the keys and channels that they may have. A user has one set of these, and one more
// for each rule in parentheses: one that allows a command as a whole is enough.
// Threads: a value type.
class Selector {
 public:
  explicit Selector(const CommandNames& names);

  RuleProblem Apply(std::string_view rule);

  std::optional<Denial> Check(const CommandSpec& spec, Arguments arguments,
                              std::span<const UsedKey> keys) const;
  bool has_all_keys() const { return has_all_keys_; }
  bool AllowsEverything() const;
  bool AllowsToReadAllKeys() const;
  bool AllowsChannel(std::string_view channel, bool is_pattern) const;

  // As ACL SETUSER takes them, with a blank between two.
  std::string Commands() const;
  std::string Keys() const;
  std::string Channels() const;
  std::string ToText() const;  // all of them

 private:
  struct KeyPattern {
    std::string glob;
    KeyUse use;  // that is allowed
  };

  RuleProblem AddKeys(std::string_view rule);
  RuleProblem AddChannels(std::string_view pattern);
  RuleProblem AddCommandRule(std::string rule);
  bool AllowsKey(const UsedKey& used) const;
  bool MayRun(const CommandSpec& spec, Arguments arguments) const;

  const CommandNames* names_;
  bool has_all_keys_ = false;
  std::vector<KeyPattern> keys_;
  bool has_all_channels_ = false;
  std::vector<std::string> channels_;
  // As they were given; the first is +@all or -@all.
  std::vector<std::string> command_rules_ = {"-@all"};
  std::vector<bool> commands_;  // by CommandNames' numbers
  // +select|0: of a command that is forbidden otherwise.
  std::map<std::size_t, std::set<std::string>> first_arguments_;
};

// Threads: a value type.
class UserRules {
 public:
  // A new user: nobody can be it, and it may do nothing.
  // Lifetime: `names` outlives every call.
  explicit UserRules(const CommandNames& names) : names_(&names), selectors_{Selector(names)} {}
  // `default`, as long as nobody has changed it. An empty password: any will do.
  static UserRules OfDefault(const CommandNames& names, std::string_view password,
                             std::string_view second_password = {});
  // From a row. What this version does not know is left out: a newer one wrote it.
  static UserRules Decode(const CommandNames& names, std::string_view row);
  std::string Encode() const;

  // Tells a user from an earlier one of the same name. Empty for `default`, and for users that were
  // created below feature level 4. No rule changes it.
  const std::string& id() const { return id_; }
  void set_id(std::string id) { id_ = std::move(id); }

  // ACL SETUSER's rules. Nothing is changed when there is a problem.
  // Returns: the text of the error.
  std::optional<std::string> Change(Arguments rules);

  std::optional<Denial> Check(const CommandSpec& spec, Arguments arguments) const;
  // The error reply if the call reads keys that are not among its arguments, as SORT with GET does,
  // and the user may not read all keys.
  std::optional<Reply> DenialOfOtherKeys(const CommandSpec& spec, Arguments arguments) const;
  bool AllowsEverything() const;
  bool AllowsChannel(std::string_view channel, bool is_pattern) const;

  bool is_on() const { return is_on_; }
  // Any will do.
  bool needs_no_password() const { return needs_no_password_; }
  bool Accepts(std::string_view password) const;

  std::vector<std::string_view> Flags() const;
  const std::vector<std::string>& passwords() const { return passwords_; }  // SHA-256, in hex
  const std::vector<Selector>& selectors() const { return selectors_; }     // the user's own first
  // For ACL LIST.
  std::string ToText() const;

 private:
  RuleProblem Apply(std::string_view rule);
  RuleProblem AddSelector(std::string_view rules);
  RuleProblem ChangePassword(std::string_view rule);
  void ClearPasswords(bool accepts_any);

  const CommandNames* names_;
  std::string id_;
  bool is_on_ = false;
  bool needs_no_password_ = false;
  std::optional<bool> checks_dumps_;  // sanitize-payload; here they always are
  std::vector<std::string> passwords_;
  std::vector<Selector> selectors_;
};

// `>password` and `<password` as `#hash` and `!hash`, so that no password leaves the node.
std::vector<std::string> WithoutPasswords(Arguments set_user);

// Also zero bytes. No name of a user has one, and no rule.
bool HasBlanks(std::string_view text);

}  // namespace seshat
