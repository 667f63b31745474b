#include "seshat/commands/command_inspection.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "command_docs.h"
#include "seshat/apply/data_command_table.h"
#include "test_shard.h"

namespace seshat {
namespace {

using Inspect = Reply (*)(const CommandTable&, Arguments);

constexpr CommandSpec kClientSubcommands[] = {
    {"client|help", 2, CommandFlag::kLoading | CommandFlag::kStale, AclCategory::kConnection},
    {"client|list", -2, CommandFlag::kAdmin | CommandFlag::kStale, AclCategory::kConnection},
};
constexpr CommandSpec kCommands[] = {
    {.full_name = "client", .arity = -2, .subcommands = kClientSubcommands},
    {"eval", -3, CommandFlag::kNoScript, AclCategory::kScripting, {.count_at = 2}},
    {"get", 2, CommandFlag::kReadOnly | CommandFlag::kFast, AclCategory::kString, {1, 1, 1}},
    {"ssubscribe", -2, CommandFlag::kPubSub, AclCategory::kNone, {1, -1, 1}},
    {"zunionstore", -4, CommandFlag::kWrite, AclCategory::kSortedSet, {1, 1, 1, 2}},
};

const CommandTable& Table() {
  static const CommandTable table({kCommands, {DataCommandTable().Find("set"), 1}});
  return table;
}

std::string Ask(Inspect inspect, const std::string& line) {
  const std::vector<std::string> words = SplitLine(line);
  return ToText(inspect(Table(), std::vector<std::string_view>(words.begin(), words.end())));
}

TEST(CommandInspectionTest, InfoJoinsTheRowWithTheFile) {
  EXPECT_EQ(Ask(DescribeCommands, "COMMAND INFO GET none"),
            R"(*2
  *10
    "get"
    :2
    ~2
      +readonly
      +fast
    :1
    :1
    :1
    ~3
      +@read
      +@string
      +@fast
    ~0
    ~1
      %6
        "flags"
        ~2
          +RO
          +access
        "begin_search"
        %4
          "type"
          "index"
          "spec"
          %2
            "index"
            :1
        "find_keys"
        %4
          "type"
          "range"
          "spec"
          %6
            "lastkey"
            :0
            "keystep"
            :1
            "limit"
            :0
    ~0
  (nil)
)");
}

TEST(CommandInspectionTest, DocsHaveTheSubcommandsOfTheTable) {
  EXPECT_EQ(Ask(DocumentCommands, "COMMAND DOCS none client|HELP"),
            R"-(%2
  "client|help"
  %8
    "summary"
    "Shows help about `CLIENT`"
    "since"
    "5.0.0"
    "group"
    "connection"
    "complexity"
    "O(1)"
)-");
  const std::vector<std::string_view> call = {"COMMAND", "DOCS"};
  const Reply all = DocumentCommands(Table(), call);
  ASSERT_EQ(all.items.size(), 12);
  EXPECT_EQ(all.items[1].items.back().items.size(), 4);
}

TEST(CommandInspectionTest, ListTakesOneFilter) {
  EXPECT_EQ(Ask(ListCommands, "COMMAND LIST FILTERBY ACLCAT Dangerous"), "*1\n  \"client|list\"\n");
  EXPECT_EQ(Ask(ListCommands, "COMMAND LIST FILTERBY PATTERN ?ET"), "*2\n  \"get\"\n  \"set\"\n");
  EXPECT_EQ(Ask(ListCommands, "COMMAND LIST FILTERBY ACLCAT none"), "*0\n");
  EXPECT_EQ(Ask(ListCommands, "COMMAND LIST FILTERBY PATTERN"), "-ERR syntax error\n");
}

TEST(CommandInspectionTest, HelpListsASubcommandThatHasNoDocs) {
  static constexpr CommandSpec kSubcommands[] = {{"client|idempotency", -3}, {"client|new", 2}};
  static constexpr CommandSpec kClient[] = {
      {.full_name = "client", .arity = -2, .subcommands = kSubcommands}};
  const std::vector<std::string_view> call = {"CLIENT", "HELP"};

  const Reply help = HelpWithSubcommands(CommandTable({kClient}), call);

  ASSERT_EQ(help.items.size(), 4);
  EXPECT_EQ(help.items[1].text, "IDEMPOTENCY <BEGIN|id number>");
  EXPECT_EQ(help.items[3].text, "NEW");
}

TEST(CommandInspectionTest, FlagsOfKeysDependOnTheCall) {
  const auto flags_of = [](const std::string& call) {
    std::string flags;
    const std::string text = Ask(FindKeysAndFlagsOfCommand, "COMMAND GETKEYSANDFLAGS " + call);
    for (std::size_t at = 0; (at = text.find('+', at)) != std::string::npos; ++at) {
      flags += text.substr(at + 1, text.find('\n', at) - at - 1) + " ";
    }
    return flags;
  };
  EXPECT_EQ(flags_of("SET k v"), "OW update ");
  EXPECT_EQ(flags_of("SET k v GET"), "RW access update ");
  EXPECT_EQ(flags_of("GET k"), "RO access ");
  EXPECT_EQ(flags_of("ZUNIONSTORE to 1 from"), "OW update RO access ");
}

TEST(CommandInspectionTest, CallsWithoutKeysSayWhy) {
  const auto ask = [](const std::string& call) {
    return Ask(FindKeysOfCommand, "COMMAND GETKEYS " + call);
  };
  EXPECT_EQ(ask("CLIENT what"), "-ERR Invalid command specified\n");
  EXPECT_EQ(ask("CLIENT LIST"), "-ERR The command has no key arguments\n");
  EXPECT_EQ(ask("SSUBSCRIBE channel"), "-ERR The command has no key arguments\n");
  EXPECT_EQ(ask("GET a b"), "-ERR Invalid number of arguments specified for command\n");
  EXPECT_EQ(ask("ZUNIONSTORE to 2 from"), "-ERR Invalid arguments specified for command\n");
  EXPECT_EQ(ask("EVAL script 0"), "*0\n");
  EXPECT_EQ(ask("EVAL script 2 a b c"), "*2\n  \"a\"\n  \"b\"\n");
}

TEST(CommandInspectionTest, HelpIsMadeOfTheDocs) {
  EXPECT_EQ(Ask(HelpWithSubcommands, "client HELP"),
            R"(*5
  +CLIENT <subcommand> [<argument> ...]. Subcommands are:
  +HELP
  +    Shows help about `CLIENT`
  +LIST [TYPE <NORMAL|MASTER|REPLICA|PUBSUB>] [ID client-id [client-id ...]]
  +    Describes the connections of this node
)");
}

}  // namespace
}  // namespace seshat
