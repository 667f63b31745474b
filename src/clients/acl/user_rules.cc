#include "seshat/clients/user_rules.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <numeric>
#include <tuple>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/base/byte_text.h"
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

// What a + or - rule refers to.
struct CommandTarget {
  std::vector<std::size_t> numbers = {};  // commands and subcommands
  std::string_view first_argument = {};   // of +select|0, which has one number
};

// `name` is in lower case: "@all", "@read", "get", "config|get" or "select|0".
std::expected<CommandTarget, std::string_view> FindCommandTarget(const CommandNames& names,
                                                                 std::string_view name,
                                                                 bool is_allowed) {
  CommandTarget target;
  const auto add_with_subcommands = [&](std::size_t number) {
    target.numbers.push_back(number);
    const auto [first, last] = names.SubcommandsOf(names.list()[number].name);
    for (std::size_t i = first; i < last; ++i) target.numbers.push_back(i);
  };
  if (name == "@all") {
    target.numbers.resize(names.list().size());
    std::iota(target.numbers.begin(), target.numbers.end(), 0);
    return target;
  }
  if (name.starts_with('@')) {
    const AclCategory category = CategoryNamed(name.substr(1));
    if (category == AclCategory::kNone) return std::unexpected(kUnknownCommand);
    for (std::size_t i = 0; i < names.list().size(); ++i) {
      if (Has(names.list()[i].categories, category)) add_with_subcommands(i);
    }
    return target;
  }
  if (const std::optional<std::size_t> number = names.Find(name)) {
    add_with_subcommands(*number);
    return target;
  }

  const std::string_view command = name.substr(0, name.rfind('|'));
  const std::optional<std::size_t> number = names.Find(command);
  if (!number || !is_allowed) return std::unexpected(kUnknownCommand);
  if (command.contains('|')) return std::unexpected(kFirstArgumentOfSubcommand);
  const std::string_view argument = name.substr(command.size() + 1);
  if (argument.empty() || HasBlanks(argument)) return std::unexpected(kSyntaxError);
  add_with_subcommands(*number);
  if (target.numbers.size() > 1) return std::unexpected(kUnknownCommand);
  target.first_argument = argument;
  return target;
}

std::string Sha256Hex(std::string_view text) {
  return ToHex(Sha256(text));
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
  commands_.resize(names.list().size());
}

RuleProblem Selector::Apply(std::string_view rule) {
  constexpr std::pair<std::string_view, std::string_view> kAliases[] = {
      {"allkeys", "~*"}, {"allchannels", "&*"}, {"allcommands", "+@all"}, {"nocommands", "-@all"}};
  for (const auto& [alias, meaning] : kAliases) {
    if (EqualsIgnoringCase(rule, alias)) rule = meaning;
  }
  if (rule == "~*" || EqualsIgnoringCase(rule, "resetkeys")) {
    has_all_keys_ = rule == "~*";
    keys_.clear();
    return std::nullopt;
  }
  if (rule == "&*" || EqualsIgnoringCase(rule, "resetchannels")) {
    has_all_channels_ = rule == "&*";
    channels_.clear();
    return std::nullopt;
  }
  if (rule.starts_with('~') || rule.starts_with('%')) return AddKeys(rule);
  if (rule.starts_with('&')) return AddChannels(rule.substr(1));
  if (rule.starts_with('+') || rule.starts_with('-')) return AddCommandRule(std::string(rule));
  return kSyntaxError;
}

RuleProblem Selector::AddKeys(std::string_view rule) {
  if (has_all_keys_) return kKeysAfterAll;
  const std::size_t tilde = rule.find('~');
  if (tilde == std::string_view::npos || HasBlanks(rule)) return kSyntaxError;
  constexpr std::tuple<std::string_view, bool, bool> kPrefixes[] = {{"", true, true},
                                                                    {"%rw", true, true},
                                                                    {"%wr", true, true},
                                                                    {"%r", true, false},
                                                                    {"%w", false, true}};
  const auto* const prefix = std::ranges::find_if(kPrefixes, [&](const auto& each) {
    return EqualsIgnoringCase(std::get<0>(each), rule.substr(0, tilde));
  });
  if (prefix == std::end(kPrefixes)) return kSyntaxError;
  const auto [text, reads, changes] = *prefix;
  const std::string glob(rule.substr(tilde + 1));
  auto known = std::ranges::find(keys_, glob, &KeyPattern::glob);
  if (known == keys_.end()) known = keys_.insert(known, {.glob = glob, .use = {}});
  known->use.reads |= reads;
  known->use.changes |= changes;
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

RuleProblem Selector::AddCommandRule(std::string rule) {
  std::ranges::transform(rule, rule.begin(), ToLower);
  const bool is_allowed = rule.front() == '+';
  const std::string_view name = std::string_view(rule).substr(1);
  const auto target = FindCommandTarget(*names_, name, is_allowed);
  if (!target) return target.error();
  for (const std::size_t number : target->numbers) {
    if (target->first_argument.empty()) {
      commands_[number] = is_allowed;
      first_arguments_.erase(number);
    } else {
      first_arguments_[number].emplace(target->first_argument);
    }
  }
  // The new rule stands for all earlier ones about the same, or about a part of it.
  std::erase_if(command_rules_, [&](std::string_view other) {
    other.remove_prefix(1);
    return name == "@all" || other == name ||
           (other.starts_with(name) && other[name.size()] == '|');
  });
  command_rules_.push_back(std::move(rule));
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
                                      std::span<const UsedKey> keys) const {
  using Reason = Denial::Reason;
  if (!MayRun(spec, arguments)) return Denial{.reason = Reason::kCommand, .object = spec.full_name};
  for (std::size_t i = 0; i < keys.size(); ++i) {
    if (!AllowsKey(keys[i]))
      return Denial{.reason = Reason::kKey, .place = i, .object = keys[i].key};
  }
  const Arguments channels = ChannelsOf(spec, arguments);
  for (std::size_t i = 0; i < channels.size(); ++i) {
    if (AllowsChannel(channels[i], spec.node.channels == ChannelArguments::kPatterns)) continue;
    return Denial{.reason = Reason::kChannel, .place = i, .object = channels[i]};
  }
  return std::nullopt;
}

bool Selector::AllowsKey(const UsedKey& used) const {
  return has_all_keys_ || std::ranges::any_of(keys_, [&](const KeyPattern& pattern) {
           return (pattern.use.reads || !used.use.reads) &&
                  (pattern.use.changes || !used.use.changes) &&
                  MatchesGlob(pattern.glob, used.key, LetterCase::kExact);
         });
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
  UserRules changed = *this;
  std::optional<std::string> error;
  for (auto first = rules.begin(), last = first; first != rules.end(); first = ++last) {
    // A selector may be spread over several arguments. An unclosed one precedes all other errors.
    if (first->starts_with('(')) {
      last = std::find_if(first, rules.end(), [](auto rule) { return rule.ends_with(')'); });
    }
    if (last == rules.end()) {
      return fmt::format("Unmatched parenthesis in acl selector starting at '{}'.", *first);
    }
    const std::string rule = fmt::format("{}", fmt::join(first, last + 1, " "));
    if (const RuleProblem problem = changed.Apply(rule); problem && !error) {
      error = fmt::format("Error in ACL SETUSER modifier '{}': {}", rule, *problem);
    }
  }
  if (error) return error;
  changed.id_ = id_;  // also after `reset`
  *this = std::move(changed);
  return std::nullopt;
}

RuleProblem UserRules::Apply(std::string_view rule) {
  using User = UserRules;
  constexpr std::pair<std::string_view, void (*)(User&)> kKeywords[] = {
      {"", [](User&) {}},
      {"clearselectors", [](User& user) { user.selectors_ = {user.selectors_.front()}; }},
      {"nopass", [](User& user) { user.ClearPasswords(/*accepts_any=*/true); }},
      {"off", [](User& user) { user.is_on_ = false; }},
      {"on", [](User& user) { user.is_on_ = true; }},
      {"reset", [](User& user) { (user = User(*user.names_)).checks_dumps_ = true; }},
      {"resetpass", [](User& user) { user.ClearPasswords(/*accepts_any=*/false); }},
      {"sanitize-payload", [](User& user) { user.checks_dumps_ = true; }},
      {"skip-sanitize-payload", [](User& user) { user.checks_dumps_ = false; }}};
  for (const auto& [keyword, apply] : kKeywords) {
    if (!EqualsIgnoringCase(rule, keyword)) continue;
    apply(*this);
    return std::nullopt;
  }
  if (rule.starts_with('(') && rule.ends_with(')')) {
    return AddSelector(rule.substr(1, rule.size() - 2));
  }
  const bool is_password = std::string_view("><#!").contains(rule.front());
  return is_password ? ChangePassword(rule) : selectors_.front().Apply(rule);
}

void UserRules::ClearPasswords(bool accepts_any) {
  passwords_.clear();
  needs_no_password_ = accepts_any;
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
  const bool needs_keys = !std::ranges::all_of(selectors_, &Selector::has_all_keys);
  const std::vector<UsedKey> keys =
      needs_keys ? UsedKeysOf(spec, arguments) : std::vector<UsedKey>();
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
  if (error.empty()) return std::nullopt;
  const std::vector<UsedKey> keys = UsedKeysOf(spec, arguments);
  const auto allows = [&](const Selector& selector) {
    return selector.AllowsToReadAllKeys() && !selector.Check(spec, arguments, keys);
  };
  if (std::ranges::any_of(selectors_, allows)) return std::nullopt;
  return Reply::Error(std::string(error));
}

}  // namespace seshat
