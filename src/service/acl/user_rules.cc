#include "acl/user_rules.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/base/check.h"
#include "seshat/base/glob_pattern.h"
#include "seshat/base/hmac.h"
#include "seshat/commands/command_table.h"

namespace seshat {
namespace {

constexpr std::string_view kSyntaxError = "Syntax error";
constexpr std::string_view kUnknownCommand = "Unknown command or category name in ACL";
constexpr std::string_view kFirstArgumentOfSubcommand =
    "Allowing first-arg of a subcommand is not supported";
constexpr std::string_view kKeysAfterAll =
    "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have "
    "any effect. Try 'resetkeys' to start with an empty list of patterns";
constexpr std::string_view kChannelsAfterAll =
    "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not "
    "have any effect. Try 'resetchannels' to start with an empty list of channels";
constexpr std::string_view kNoSuchPassword =
    "The password you are trying to remove from the user does not exist";
constexpr std::string_view kBadHash =
    "The password hash must be exactly 64 characters and contain only lowercase hexadecimal "
    "characters";

constexpr char kEndOfRule = '\0';
constexpr std::string_view kUserIdPrefix = "id=";

// The channels that it publishes to or subscribes to.
Arguments ChannelsOf(const CommandSpec& spec, Arguments arguments) {
  if (spec.node.channels == ChannelArguments::kNone) return {};
  return spec.node.channels == ChannelArguments::kFirst ? arguments.subspan(1, 1)
                                                        : arguments.subspan(1);
}

bool IsHash(std::string_view text) {
  return text.size() == 64 && std::ranges::all_of(text, [](char c) {
           return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
         });
}

// Of the reasons that several selectors give, Redis tells the one that comes last.
bool ComesAfter(const Denial& one, const Denial& other) {
  return std::pair(one.reason, one.place) > std::pair(other.reason, other.place);
}

// A selector may be spread over several arguments.
std::expected<std::vector<std::string>, std::string> JoinSelectors(Arguments rules) {
  std::vector<std::string> joined;
  std::optional<std::string_view> opened_by;
  for (std::string_view rule : rules) {
    if (!opened_by && rule.starts_with('(') && !rule.ends_with(')')) {
      opened_by = rule;
      joined.emplace_back(rule);
    } else if (opened_by) {
      joined.back().append(" ").append(rule);
      if (rule.ends_with(')')) opened_by.reset();
    } else {
      joined.emplace_back(rule);
    }
  }
  if (!opened_by) return joined;
  return std::unexpected(
      fmt::format("Unmatched parenthesis in acl selector starting at '{}'.", *opened_by));
}

// In hex, lower case.
std::string Sha256Hex(std::string_view text) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest;
  unsigned int size = 0;
  SESHAT_CHECK(EVP_Digest(text.data(), text.size(), digest.data(), &size, EVP_sha256(), nullptr) ==
               1);
  return fmt::format("{:02x}", fmt::join(std::span(digest).first(size), ""));
}

}  // namespace

std::string Denial::Message(std::string_view user) const {
  if (reason == Reason::kCommand) return DetailedMessage(user);
  return fmt::format("No permissions to access a {}", ReasonName());
}

std::string Denial::DetailedMessage(std::string_view user) const {
  return fmt::format("User {} has no permissions to {} the '{}' {}", user,
                     reason == Reason::kCommand ? "run" : "access", object, ReasonName());
}

// --- Selector

Selector::Selector(const CommandNames& names) : names_(&names) {
  SetAllCommands(false);
}

RuleProblem Selector::Apply(std::string_view rule) {
  const auto is = [&](std::string_view word) { return EqualsIgnoringCase(rule, word); };
  if (is("allkeys") || is("~*") || is("resetkeys")) {
    has_all_keys_ = !is("resetkeys");
    keys_.clear();
    return std::nullopt;
  }
  if (is("allchannels") || is("&*") || is("resetchannels")) {
    has_all_channels_ = !is("resetchannels");
    channels_.clear();
    return std::nullopt;
  }
  if (is("allcommands") || is("+@all") || is("nocommands") || is("-@all")) {
    SetAllCommands(is("allcommands") || is("+@all"));
    return std::nullopt;
  }
  if (rule.starts_with('~') || rule.starts_with('%')) return AddKeys(rule);
  if (rule.starts_with('&')) return AddChannels(rule.substr(1));
  if (!rule.starts_with('+') && !rule.starts_with('-')) return kSyntaxError;
  const bool is_allowed = rule.front() == '+';
  std::string name(rule.substr(1));
  std::ranges::transform(name, name.begin(), ToLower);
  if (name.starts_with('@')) return SetCategory(name.substr(1), is_allowed);
  return is_allowed ? AllowCommand(name) : ForbidCommand(name);
}

RuleProblem Selector::AddKeys(std::string_view rule) {
  if (has_all_keys_) return kKeysAfterAll;
  KeyPattern pattern{.glob = {}, .use = {.reads = true, .changes = true}};
  const std::size_t tilde = rule.find('~');
  if (rule.front() == '%') {
    pattern.use = {};
    for (char c : rule.substr(1, tilde == std::string_view::npos ? tilde : tilde - 1)) {
      bool& is_allowed = ToLower(c) == 'r' ? pattern.use.reads : pattern.use.changes;
      if ((ToLower(c) != 'r' && ToLower(c) != 'w') || is_allowed) return kSyntaxError;
      is_allowed = true;
    }
    if (tilde == std::string_view::npos || tilde == 1) return kSyntaxError;
  }
  pattern.glob = rule.substr(tilde + 1);
  if (HasBlanks(pattern.glob)) return kSyntaxError;
  auto known = std::ranges::find(keys_, pattern.glob, &KeyPattern::glob);
  if (known == keys_.end()) known = keys_.insert(known, {.glob = pattern.glob, .use = {}});
  known->use.reads |= pattern.use.reads;
  known->use.changes |= pattern.use.changes;
  // %R~* and %W~* together are shown as ~*, so they have to mean the same.
  const bool are_all = known->glob == "*" && known->use.reads && known->use.changes;
  return are_all ? Apply("allkeys") : std::nullopt;
}

RuleProblem Selector::AddChannels(std::string_view pattern) {
  if (has_all_channels_) return kChannelsAfterAll;
  if (HasBlanks(pattern)) return kSyntaxError;
  if (std::ranges::find(channels_, pattern) == channels_.end()) channels_.emplace_back(pattern);
  return std::nullopt;
}

void Selector::SetAllCommands(bool are_allowed) {
  commands_.assign(names_->list().size(), are_allowed);
  first_arguments_.clear();
  command_rules_ = {are_allowed ? "+@all" : "-@all"};
}

void Selector::SetCommand(std::size_t number, bool is_allowed) {
  const CommandNames& names = *names_;
  commands_[number] = is_allowed;
  first_arguments_.erase(number);
  const auto [first, last] = names.SubcommandsOf(names.list()[number].name);
  for (std::size_t i = first; i < last; ++i) commands_[i] = is_allowed;
}

void Selector::NoteCommandRule(std::string rule) {
  // The new rule stands for all earlier ones about the same, or about a part of it.
  const std::string_view name = std::string_view(rule).substr(1);
  std::erase_if(command_rules_, [&](std::string_view other) {
    other.remove_prefix(1);
    return other == name || (other.starts_with(name) && other[name.size()] == '|');
  });
  command_rules_.push_back(std::move(rule));
}

RuleProblem Selector::SetCategory(std::string_view category, bool is_allowed) {
  const AclCategory wanted = CategoryNamed(category);
  if (wanted == AclCategory::kNone) return kUnknownCommand;
  NoteCommandRule(fmt::format("{}@{}", is_allowed ? '+' : '-', category));
  const auto& names = names_->list();
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (Has(names[i].categories, wanted)) SetCommand(i, is_allowed);
  }
  return std::nullopt;
}

RuleProblem Selector::ForbidCommand(std::string_view name) {
  const std::optional<std::size_t> number = names_->Find(name);
  if (!number) return kUnknownCommand;
  NoteCommandRule(fmt::format("-{}", name));
  SetCommand(*number, false);
  return std::nullopt;
}

RuleProblem Selector::AllowCommand(std::string_view name) {
  const CommandNames& names = *names_;
  const std::string rule = fmt::format("+{}", name);
  const std::size_t bar = name.rfind('|');
  const std::optional<std::size_t> command = names.Find(name.substr(0, bar));
  if (!command) return kUnknownCommand;
  if (bar == std::string_view::npos) {
    NoteCommandRule(rule);
    SetCommand(*command, true);
    return std::nullopt;
  }
  if (name.find('|') != bar) return kFirstArgumentOfSubcommand;
  const std::string_view rest = name.substr(bar + 1);
  if (rest.empty() || HasBlanks(rest)) return kSyntaxError;
  const auto [first, last] = names.SubcommandsOf(name.substr(0, bar));
  if (first != last) {
    const std::optional<std::size_t> subcommand = names.Find(name);
    if (!subcommand) return kUnknownCommand;
    NoteCommandRule(rule);
    SetCommand(*subcommand, true);
    return std::nullopt;
  }
  NoteCommandRule(rule);
  std::vector<std::string>& allowed = first_arguments_[*command];
  if (std::ranges::find(allowed, rest) == allowed.end()) allowed.emplace_back(rest);
  return std::nullopt;
}

bool Selector::MayRun(const CommandSpec& spec, Arguments arguments) const {
  if (Has(spec.flags, CommandFlag::kNoAuth)) return true;
  const std::size_t number = names_->NumberOf(spec);
  if (commands_[number]) return true;
  const auto allowed = first_arguments_.find(number);
  return allowed != first_arguments_.end() && arguments.size() > 1 &&
         std::ranges::any_of(allowed->second, [&](const std::string& argument) {
           return EqualsIgnoringCase(argument, arguments[1]);
         });
}

std::optional<Denial> Selector::Check(const CommandSpec& spec, Arguments arguments,
                                      std::optional<std::vector<UsedKey>>& keys) const {
  using Reason = Denial::Reason;
  if (!MayRun(spec, arguments)) return Denial{.reason = Reason::kCommand, .object = spec.full_name};
  if (!has_all_keys_) {
    if (!keys) keys = UsedKeysOf(spec, arguments);
    for (std::size_t i = 0; i < keys->size(); ++i) {
      const UsedKey& used = (*keys)[i];
      const bool is_allowed = std::ranges::any_of(keys_, [&](const KeyPattern& pattern) {
        return (pattern.use.reads || !used.use.reads) &&
               (pattern.use.changes || !used.use.changes) &&
               MatchesGlob(pattern.glob, used.key, LetterCase::kExact);
      });
      if (!is_allowed) return Denial{.reason = Reason::kKey, .place = i, .object = used.key};
    }
  }
  const Arguments channels = ChannelsOf(spec, arguments);
  for (std::size_t i = 0; i < channels.size(); ++i) {
    if (AllowsChannel(channels[i], spec.node.channels == ChannelArguments::kPatterns)) continue;
    return Denial{.reason = Reason::kChannel, .place = i, .object = channels[i]};
  }
  return std::nullopt;
}

bool Selector::AllowsEverything() const {
  return has_all_keys_ && has_all_channels_ &&
         std::ranges::find(commands_, false) == commands_.end();
}

bool Selector::AllowsToReadAllKeys() const {
  return has_all_keys_ || std::ranges::any_of(keys_, [](const KeyPattern& pattern) {
           return pattern.use.reads && pattern.glob == "*";
         });
}

// A pattern is compared as it is: another one might allow less than it.
bool Selector::AllowsChannel(std::string_view channel, bool is_pattern) const {
  return has_all_channels_ || std::ranges::any_of(channels_, [&](const std::string& allowed) {
           return is_pattern ? allowed == channel
                             : MatchesGlob(allowed, channel, LetterCase::kExact);
         });
}

std::string Selector::Commands() const {
  return fmt::format("{}", fmt::join(command_rules_, " "));
}

std::string Selector::Keys() const {
  if (has_all_keys_) return "~*";
  std::string text;
  for (const KeyPattern& pattern : keys_) {
    if (!text.empty()) text += ' ';
    if (!pattern.use.changes) text += "%R";
    if (!pattern.use.reads) text += "%W";
    text.append("~").append(pattern.glob);
  }
  return text;
}

std::string Selector::Channels() const {
  if (has_all_channels_) return "&*";
  std::string text;
  for (const std::string& channel : channels_) {
    text.append(text.empty() ? "&" : " &").append(channel);
  }
  return text;
}

std::string Selector::ToText() const {
  std::string text = Keys();
  if (!text.empty()) text += ' ';
  if (!has_all_channels_) text += "resetchannels ";
  const std::string channels = Channels();
  if (!channels.empty()) text.append(channels).append(" ");
  return text + Commands();
}

// --- UserRules

UserRules UserRules::OfDefault(const CommandNames& names, std::string_view password,
                               std::string_view second_password) {
  UserRules rules(names);
  rules.is_on_ = true;
  rules.needs_no_password_ = password.empty();
  if (!password.empty()) rules.passwords_.push_back(Sha256Hex(password));
  if (!second_password.empty()) rules.passwords_.push_back(Sha256Hex(second_password));
  for (std::string_view rule : {"~*", "&*", "+@all"}) rules.selectors_.front().Apply(rule);
  return rules;
}

// Each selector's rules stand behind an opening parenthesis, but for those of the first.
std::string UserRules::Encode() const {
  std::string row;
  const auto add = [&](std::string text) {
    std::ranges::replace(text, ' ', kEndOfRule);  // no rule has a blank
    row += text;
    row += kEndOfRule;
  };
  if (!id_.empty()) add(std::string(kUserIdPrefix) + id_);
  std::vector<std::string_view> flags = Flags();
  if (!checks_dumps_) flags.pop_back();  // rows omit the default, and are compared as bytes
  for (std::string_view flag : flags) add(std::string(flag));
  for (const std::string& password : passwords_) add("#" + password);
  for (const Selector& selector : selectors_) {
    if (&selector != &selectors_.front()) add("(");
    add(selector.ToText());
  }
  return row;
}

UserRules UserRules::Decode(const CommandNames& names, std::string_view row) {
  UserRules rules(names);
  for (std::size_t end = row.find(kEndOfRule); end != std::string_view::npos;
       end = row.find(kEndOfRule)) {
    const std::string_view rule = row.substr(0, end);
    row.remove_prefix(end + 1);
    if (rule.starts_with(kUserIdPrefix)) {
      rules.id_ = rule.substr(kUserIdPrefix.size());
    } else if (rule == "(") {
      rules.selectors_.emplace_back(names);
    } else if (rules.selectors_.size() > 1) {
      rules.selectors_.back().Apply(rule);
    } else {
      rules.Apply(rule);
    }
  }
  return rules;
}

std::optional<std::string> UserRules::Change(Arguments rules) {
  const auto joined = JoinSelectors(rules);
  if (!joined) return joined.error();
  UserRules changed = *this;
  for (const std::string& rule : *joined) {
    if (const RuleProblem problem = changed.Apply(rule)) {
      return fmt::format("Error in ACL SETUSER modifier '{}': {}", rule, *problem);
    }
  }
  changed.id_ = id_;  // also after `reset`
  *this = std::move(changed);
  return std::nullopt;
}

RuleProblem UserRules::Apply(std::string_view rule) {
  const auto is = [&](std::string_view word) { return EqualsIgnoringCase(rule, word); };
  if (rule.empty()) return std::nullopt;
  if (is("on") || is("off")) {
    is_on_ = is("on");
  } else if (is("skip-sanitize-payload") || is("sanitize-payload")) {
    checks_dumps_ = is("sanitize-payload");
  } else if (is("nopass") || is("resetpass")) {
    needs_no_password_ = is("nopass");
    passwords_.clear();
  } else if (std::string_view("><#!").contains(rule.front())) {
    return ChangePassword(rule);
  } else if (rule.starts_with('(') && rule.ends_with(')')) {
    return AddSelector(rule.substr(1, rule.size() - 2));
  } else if (is("clearselectors")) {
    selectors_.erase(selectors_.begin() + 1, selectors_.end());
  } else if (is("reset")) {
    *this = UserRules(*names_);
    checks_dumps_ = true;
  } else {
    return selectors_.front().Apply(rule);
  }
  return std::nullopt;
}

RuleProblem UserRules::ChangePassword(std::string_view rule) {
  const bool is_hash = rule.front() == '#' || rule.front() == '!';
  const bool is_new = rule.front() == '#' || rule.front() == '>';
  if (is_hash && !IsHash(rule.substr(1))) return kBadHash;
  const std::string hash = is_hash ? std::string(rule.substr(1)) : Sha256Hex(rule.substr(1));
  const auto known = std::ranges::find(passwords_, hash);
  if (!is_new && known == passwords_.end()) return kNoSuchPassword;
  if (!is_new) {
    passwords_.erase(known);
    return std::nullopt;
  }
  if (known == passwords_.end()) passwords_.push_back(hash);
  needs_no_password_ = false;
  return std::nullopt;
}

RuleProblem UserRules::AddSelector(std::string_view rules) {
  constexpr std::string_view kBlanks = " \t\n\v\f\r";
  Selector selector(*names_);
  for (std::size_t begin = rules.find_first_not_of(kBlanks); begin != std::string_view::npos;
       begin = rules.find_first_not_of(kBlanks)) {
    rules.remove_prefix(begin);
    const std::string_view rule = rules.substr(0, rules.find_first_of(kBlanks));
    rules.remove_prefix(rule.size());
    if (const RuleProblem problem = selector.Apply(rule)) return problem;
  }
  selectors_.push_back(std::move(selector));
  return std::nullopt;
}

std::optional<Denial> UserRules::Check(const CommandSpec& spec, Arguments arguments) const {
  std::optional<std::vector<UsedKey>> keys;
  Denial last{.object = spec.full_name};
  for (const Selector& selector : selectors_) {
    const std::optional<Denial> denial = selector.Check(spec, arguments, keys);
    if (!denial) return std::nullopt;
    if (ComesAfter(*denial, last)) last = *denial;
  }
  return last;
}

bool UserRules::AllowsEverything() const {
  return std::ranges::any_of(selectors_, &Selector::AllowsEverything);
}

bool UserRules::AllowsChannel(std::string_view channel, bool is_pattern) const {
  return std::ranges::any_of(selectors_, [&](const Selector& selector) {
    return selector.AllowsChannel(channel, is_pattern);
  });
}

bool UserRules::Accepts(std::string_view password) const {
  if (needs_no_password_) return true;
  const std::string hash = Sha256Hex(password);
  bool is_known = false;
  for (const std::string& known : passwords_) is_known |= EqualInConstantTime(hash, known);
  return is_known;
}

std::vector<std::string_view> UserRules::Flags() const {
  std::vector<std::string_view> flags{is_on_ ? "on" : "off"};
  if (needs_no_password_) flags.emplace_back("nopass");
  flags.emplace_back(checks_dumps_.value_or(true) ? "sanitize-payload" : "skip-sanitize-payload");
  return flags;
}

std::string UserRules::ToText() const {
  std::string text = fmt::format("{} ", fmt::join(Flags(), " "));
  for (const std::string& password : passwords_) text.append("#").append(password).append(" ");
  text += selectors_.front().ToText();
  for (const Selector& selector : std::span(selectors_).subspan(1)) {
    text.append(" (").append(selector.ToText()).append(")");
  }
  return text;
}

std::vector<std::string> WithoutPasswords(Arguments set_user) {
  std::vector<std::string> hashed(set_user.begin(), set_user.end());
  for (std::string& rule : std::span(hashed).subspan(3)) {
    if (rule.starts_with('>')) rule = "#" + Sha256Hex(std::string_view(rule).substr(1));
    if (rule.starts_with('<')) rule = "!" + Sha256Hex(std::string_view(rule).substr(1));
  }
  return hashed;
}

bool HasBlanks(std::string_view text) {
  return text.find_first_of(std::string_view(" \t\n\v\f\r\0", 7)) != std::string_view::npos;
}

std::optional<Reply> UserRules::DenialOfOtherKeys(const CommandSpec& spec,
                                                  Arguments arguments) const {
  if (spec.data.other_keys_error == nullptr) return std::nullopt;
  const std::string_view error = spec.data.other_keys_error(arguments);
  std::optional<std::vector<UsedKey>> keys;
  const auto allows = [&](const Selector& selector) {
    return selector.AllowsToReadAllKeys() && !selector.Check(spec, arguments, keys);
  };
  if (error.empty() || std::ranges::any_of(selectors_, allows)) return std::nullopt;
  return Reply::Error(std::string(error));
}

}  // namespace seshat
