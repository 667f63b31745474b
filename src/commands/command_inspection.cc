#include "seshat/commands/command_inspection.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "command_docs.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/glob_pattern.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/keyspace/transaction.h"

namespace seshat {
namespace {

template <BitSet T>
struct NamedBit {
  T bit = T::kNone;
  std::string_view name;
};

constexpr NamedBit<CommandFlag> kFlagNames[] = {
    {CommandFlag::kWrite, "write"},       {CommandFlag::kReadOnly, "readonly"},
    {CommandFlag::kDenyOom, "denyoom"},   {CommandFlag::kAdmin, "admin"},
    {CommandFlag::kPubSub, "pubsub"},     {CommandFlag::kNoScript, "noscript"},
    {CommandFlag::kBlocking, "blocking"}, {CommandFlag::kLoading, "loading"},
    {CommandFlag::kStale, "stale"},       {CommandFlag::kFast, "fast"},
    {CommandFlag::kNoAuth, "no_auth"},    {CommandFlag::kNoAsyncLoading, "no_async_loading"},
    {CommandFlag::kNoMulti, "no_multi"},  {CommandFlag::kAllowBusy, "allow_busy"},
};

constexpr NamedBit<AclCategory> kCategoryNames[] = {
    {AclCategory::kKeyspace, "@keyspace"},
    {AclCategory::kRead, "@read"},
    {AclCategory::kWrite, "@write"},
    {AclCategory::kSet, "@set"},
    {AclCategory::kSortedSet, "@sortedset"},
    {AclCategory::kList, "@list"},
    {AclCategory::kHash, "@hash"},
    {AclCategory::kString, "@string"},
    {AclCategory::kBitmap, "@bitmap"},
    {AclCategory::kHyperLogLog, "@hyperloglog"},
    {AclCategory::kGeo, "@geo"},
    {AclCategory::kStream, "@stream"},
    {AclCategory::kPubSub, "@pubsub"},
    {AclCategory::kAdmin, "@admin"},
    {AclCategory::kFast, "@fast"},
    {AclCategory::kSlow, "@slow"},
    {AclCategory::kBlocking, "@blocking"},
    {AclCategory::kDangerous, "@dangerous"},
    {AclCategory::kConnection, "@connection"},
    {AclCategory::kTransaction, "@transaction"},
    {AclCategory::kScripting, "@scripting"},
    {AclCategory::kJson, "@json"},
};

template <BitSet T>
std::vector<Reply> NamesOf(T set, std::span<const NamedBit<T>> names) {
  std::vector<Reply> items;
  for (const NamedBit<T>& named : names) {
    if (Has(set, named.bit)) items.push_back(Reply::Simple(named.name));
  }
  return items;
}

Reply Text(std::string_view text) {
  return Reply::Bulk(std::string(text));
}

std::string InUpperCase(std::string_view text) {
  std::string upper(text);
  std::ranges::transform(upper, upper.begin(), ToUpper);
  return upper;
}

Reply InfoOf(const CommandSpec& spec) {
  const CommandDocs& docs = DocsOf(spec.full_name);
  std::vector<Reply> flags = NamesOf<CommandFlag>(spec.flags, kFlagNames);
  flags.insert(flags.end(), docs.flags.items.begin(), docs.flags.items.end());
  std::vector<Reply> subcommands;
  for (const CommandSpec& sub : spec.subcommands) subcommands.push_back(InfoOf(sub));

  std::vector<Reply> info;
  info.push_back(Text(spec.full_name));
  info.push_back(Reply::Integer(spec.arity));
  info.push_back(Reply::Set(std::move(flags)));
  for (int number : {spec.keys.first, spec.keys.last, spec.keys.step}) {
    info.push_back(Reply::Integer(number));
  }
  info.push_back(Reply::Set(NamesOf<AclCategory>(CategoriesOf(spec), kCategoryNames)));
  info.push_back(docs.tips);
  info.push_back(docs.key_specifications);
  info.push_back(subcommands.empty() ? Reply::Set({}) : Reply::Array(std::move(subcommands)));
  return Reply::Array(std::move(info));
}

Reply DescriptionOf(const CommandSpec& spec) {
  Reply description = DocsOf(spec.full_name).description;
  if (spec.subcommands.empty()) return description;
  std::vector<Reply> subcommands;
  for (const CommandSpec& sub : spec.subcommands) {
    subcommands.push_back(Text(sub.full_name));
    subcommands.push_back(DescriptionOf(sub));
  }
  description.items.push_back(Text("subcommands"));
  description.items.push_back(Reply::Map(std::move(subcommands)));
  return description;
}

// The commands that `arguments` name behind the first two, null for a name that is none. All
// commands when there is no name.
std::vector<const CommandSpec*> NamedCommands(const CommandTable& table, Arguments arguments) {
  if (arguments.size() <= 2) return {table.commands().begin(), table.commands().end()};
  std::vector<const CommandSpec*> named;
  for (std::string_view name : arguments.subspan(2)) named.push_back(table.FindByFullName(name));
  return named;
}

bool HasCategory(const CommandSpec& spec, std::string_view category) {
  return Has(CategoriesOf(spec), CategoryNamed(category));
}

template <typename Predicate>
Reply ListIf(const CommandTable& table, const Predicate& is_listed) {
  std::vector<Reply> names;
  for (const CommandSpec* spec : table.commands()) {
    if (is_listed(*spec)) names.push_back(Text(spec->full_name));
    for (const CommandSpec& sub : spec->subcommands) {
      if (is_listed(sub)) names.push_back(Text(sub.full_name));
    }
  }
  return Reply::Array(std::move(names));
}

const Reply& FieldOf(const Reply& map, std::string_view name) {
  std::size_t at = 0;
  while (map.items.at(at).text != name) at += 2;
  return map.items.at(at + 1);
}

bool HasFlag(const Reply& flags, std::string_view name) {
  return std::ranges::find(flags.items, name, &Reply::text) != flags.items.end();
}

std::optional<KeyUse> LesserUse(const CommandSpec& spec, Arguments call) {
  return spec.data.lesser_use != nullptr ? spec.data.lesser_use(call) : std::nullopt;
}

// What a call does with its first key, or with those behind it.
Reply KeyFlagsOf(const CommandSpec& spec, Arguments call, bool is_first) {
  const std::vector<Reply>& specifications = DocsOf(spec.full_name).key_specifications.items;
  Reply flags = FieldOf(is_first ? specifications.front() : specifications.back(), "flags");
  std::erase(flags.items, Reply::Simple("variable_flags"));
  const std::optional<KeyUse> less = LesserUse(spec, call);
  if (!less) return flags;
  return less->changes ? Reply::Set({Reply::Simple("OW"), Reply::Simple("update")})
                       : Reply::Set({Reply::Simple("RO"), Reply::Simple("access")});
}

Reply FindKeys(const CommandTable& table, Arguments call, bool with_flags) {
  const CommandSpec* spec = table.Find(call[0]);
  if (spec != nullptr && !spec->subcommands.empty() && call.size() > 1) {
    spec = table.FindByFullName(std::string(call[0]) + "|" + std::string(call[1]));
  }
  if (spec == nullptr) return Reply::Error("ERR Invalid command specified");
  const CommandDocs& docs = DocsOf(spec->full_name);
  const std::vector<Reply>& specifications = docs.key_specifications.items;
  // Shard channels are given as keys, because they too have a slot.
  if (specifications.empty() || HasFlag(FieldOf(specifications[0], "flags"), "not_key")) {
    return Reply::Error("ERR The command has no key arguments");
  }
  if (!FitsArity(*spec, call.size())) {
    return Reply::Error("ERR Invalid number of arguments specified for command");
  }
  std::vector<Reply> items;
  for (std::string_view key : KeysOf(*spec, call)) {
    const bool is_first = items.empty();
    items.push_back(Text(key));
    if (with_flags) {
      items.back() = Reply::Array({Text(key), KeyFlagsOf(*spec, call, is_first)});
    }
  }
  if (items.empty() && !HasFlag(docs.flags, "no_mandatory_keys")) {
    return Reply::Error("ERR Invalid arguments specified for command");
  }
  return Reply::Array(std::move(items));
}

}  // namespace

AclCategory CategoriesOf(const CommandSpec& spec) {
  AclCategory all = spec.categories;
  const auto add_if = [&](CommandFlag flag, AclCategory category) {
    if (Has(spec.flags, flag)) all = all | category;
  };
  add_if(CommandFlag::kWrite, AclCategory::kWrite);
  if (!Has(all, AclCategory::kScripting)) add_if(CommandFlag::kReadOnly, AclCategory::kRead);
  add_if(CommandFlag::kAdmin, AclCategory::kAdmin | AclCategory::kDangerous);
  add_if(CommandFlag::kPubSub, AclCategory::kPubSub);
  add_if(CommandFlag::kBlocking, AclCategory::kBlocking);
  add_if(CommandFlag::kFast, AclCategory::kFast);
  return Has(all, AclCategory::kFast) ? all : all | AclCategory::kSlow;
}

AclCategory CategoryNamed(std::string_view name) {
  // The names in the table begin with an at sign, the argument does not.
  const auto named = std::ranges::find_if(kCategoryNames, [&](const auto& candidate) {
    return EqualsIgnoringCase(candidate.name.substr(1), name);
  });
  return named == std::end(kCategoryNames) ? AclCategory::kNone : named->bit;
}

std::vector<UsedKey> UsedKeysOf(const CommandSpec& spec, Arguments call) {
  const std::vector<KeyUse>& uses = DocsOf(spec.full_name).key_uses;
  std::vector<UsedKey> used;
  for (std::string_view key : KeysOf(spec, call)) {
    KeyUse use{.reads = true, .changes = true};  // without a key specification: assume both
    if (!uses.empty()) use = used.empty() ? uses.front() : uses.back();
    used.push_back({key, use});
  }
  const std::optional<KeyUse> less = LesserUse(spec, call);
  if (less && !used.empty()) used.front().use = *less;
  return used;
}

Reply CountCommands(const CommandTable& table, Arguments /*arguments*/) {
  return Reply::Integer(static_cast<std::int64_t>(table.commands().size()));
}

Reply DescribeCommands(const CommandTable& table, Arguments arguments) {
  std::vector<Reply> infos;
  for (const CommandSpec* spec : NamedCommands(table, arguments)) {
    infos.push_back(spec == nullptr ? Reply::Null() : InfoOf(*spec));
  }
  return Reply::Array(std::move(infos));
}

Reply DocumentCommands(const CommandTable& table, Arguments arguments) {
  std::vector<Reply> docs;
  for (const CommandSpec* spec : NamedCommands(table, arguments)) {
    if (spec == nullptr) continue;
    docs.push_back(Text(spec->full_name));
    docs.push_back(DescriptionOf(*spec));
  }
  return Reply::Map(std::move(docs));
}

// COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern]
Reply ListCommands(const CommandTable& table, Arguments arguments) {
  if (arguments.size() == 2) {
    return ListIf(table, [](const CommandSpec&) { return true; });
  }
  if (arguments.size() != 5 || !EqualsIgnoringCase(arguments[2], "filterby")) return SyntaxError();
  const std::string_view filter = arguments[3];
  const std::string_view operand = arguments[4];
  if (EqualsIgnoringCase(filter, "module")) return Reply::Array({});
  if (EqualsIgnoringCase(filter, "aclcat")) {
    return ListIf(table, [&](const CommandSpec& spec) { return HasCategory(spec, operand); });
  }
  if (EqualsIgnoringCase(filter, "pattern")) {
    if (auto refusal = RefusalOfPattern(operand)) return *std::move(refusal);
    return ListIf(table, [&](const CommandSpec& spec) {
      return MatchesGlob(operand, spec.full_name, LetterCase::kIgnored);
    });
  }
  return SyntaxError();
}

Reply ListCategories(const CommandTable& table, Arguments arguments) {
  std::vector<Reply> names;
  for (const NamedBit<AclCategory>& category : kCategoryNames) {
    names.push_back(Reply::Bulk(std::string(category.name.substr(1))));
  }
  if (arguments.size() == 2) return Reply::Array(std::move(names));
  const std::string_view wanted = arguments[2];
  if (CategoryNamed(wanted) == AclCategory::kNone) {
    return ErrorQuoting(fmt::format("ERR Unknown category '{}'", QuotableText(wanted)));
  }
  return ListIf(table, [&](const CommandSpec& spec) { return HasCategory(spec, wanted); });
}

Reply FindKeysOfCommand(const CommandTable& table, Arguments arguments) {
  return FindKeys(table, arguments.subspan(2), false);
}

Reply FindKeysAndFlagsOfCommand(const CommandTable& table, Arguments arguments) {
  return FindKeys(table, arguments.subspan(2), true);
}

static Reply HelpAtLevel(const CommandTable& table, Arguments arguments, FeatureLevel level) {
  const CommandSpec* const command = table.Find(arguments[0]);
  std::vector<Reply> lines;
  lines.push_back(Reply::Simple(InUpperCase(command->full_name) +
                                " <subcommand> [<argument> ...]. Subcommands are:"));
  for (const CommandSpec& sub : command->subcommands) {
    if (sub.level > level) continue;
    const CommandDocs& docs = DocsOf(sub.full_name);
    const std::string blank = docs.syntax.empty() ? "" : " ";
    lines.push_back(Reply::Simple(InUpperCase(sub.Name()) + blank + docs.syntax));
    if (docs.description.items.empty()) continue;
    lines.push_back(Reply::Simple("    " + FieldOf(docs.description, "summary").text));
  }
  return Reply::Array(std::move(lines));
}

Reply HelpWithSubcommands(const CommandTable& table, Arguments arguments) {
  return HelpAtLevel(table, arguments, kFeatureLevelMax);
}

Reply DataCommandHelp(Transaction& txn, Arguments arguments) {
  static const CommandTable table([] {
    std::vector<std::span<const CommandSpec>> rows = DataCommands();
    rows.push_back(KeySubcommands());
    return rows;
  }());
  // In a transaction the reply is the result of a log entry.
  return HelpAtLevel(table, arguments,
                     std::max(txn.rows().applied().feature_level, kFeatureLevelMin));
}

}  // namespace seshat
