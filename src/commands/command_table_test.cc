
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cctype>
#include <string>
#include <vector>

#include "command_docs.h"
#include "seshat/apply/data_command_table.h"

namespace seshat {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

std::vector<std::string_view> KeysOfCall(const std::vector<std::string_view>& call) {
  return KeysOf(*DataCommandTable().Find(call[0]), call);
}

TEST(CommandTableTest, EveryCommandIsFoundByItsNameInAnyLetterCase) {
  for (const CommandSpec* spec : DataCommandTable().commands()) {
    std::string upper(spec->full_name);
    std::ranges::transform(upper, upper.begin(), [](unsigned char c) { return std::toupper(c); });

    EXPECT_EQ(DataCommandTable().Find(spec->full_name), spec);
    EXPECT_EQ(DataCommandTable().Find(upper), spec);
  }
}

void ExpectComplete(const CommandSpec& spec) {
  SCOPED_TRACE(spec.full_name);
  EXPECT_NE(spec.run == nullptr, spec.subcommands.empty());
  EXPECT_NE(spec.arity, 0);
  EXPECT_EQ(spec.keys.first > 0, spec.keys.step > 0);
  EXPECT_FALSE(spec.IsWrite() && Has(spec.flags, CommandFlag::kReadOnly));
  EXPECT_FALSE(DocsOf(spec.full_name).description.items.empty());
  for (const CommandSpec& subcommand : spec.subcommands) ExpectComplete(subcommand);
}

TEST(CommandTableTest, EveryRowIsComplete) {
  for (std::span<const CommandSpec> rows : DataCommands()) {
    for (const CommandSpec& spec : rows) ExpectComplete(spec);
  }
}

TEST(CommandTableTest, SubcommandsHangBelowTheirCommand) {
  static constexpr CommandSpec kSubcommands[] = {{.full_name = "client|id", .arity = 2}};
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "client", .arity = -2, .subcommands = kSubcommands}};
  const CommandTable table({kCommands});
  const auto error_of = [&](const std::vector<std::string_view>& call) {
    return table.Resolve(call).error().text;
  };

  EXPECT_EQ(table.Resolve(std::vector<std::string_view>{"Client", "ID"}), &kSubcommands[0]);
  EXPECT_EQ(table.FindByFullName("CLIENT|id"), &kSubcommands[0]);
  for (std::string_view name : {"", "clien", "clients", "client|", "|", "client|id|x"}) {
    EXPECT_EQ(table.FindByFullName(name), nullptr) << name;
  }
  EXPECT_EQ(error_of({"CLIENT"}), "ERR wrong number of arguments for 'client' command");
  EXPECT_EQ(error_of({"CLIENT", "ID", "x"}),
            "ERR wrong number of arguments for 'client|id' command");
  EXPECT_EQ(error_of({"CLIENT", "what"}), "ERR unknown subcommand 'what'. Try CLIENT HELP.");
}

TEST(CommandTableTest, KeysAreWhereTheTableSays) {
  EXPECT_THAT(KeysOfCall({"SET", "k", "v", "EX", "10"}), ElementsAre("k"));
  EXPECT_THAT(KeysOfCall({"MSET", "a", "1", "b", "2"}), ElementsAre("a", "b"));
  EXPECT_THAT(KeysOfCall({"DEL", "a", "b", "c"}), ElementsAre("a", "b", "c"));
  EXPECT_THAT(KeysOfCall({"ZUNIONSTORE", "to", "2", "a", "b", "WEIGHTS", "1", "2"}),
              ElementsAre("to", "a", "b"));
  EXPECT_THAT(KeysOfCall({"DEL"}), IsEmpty());
  EXPECT_THAT(KeysOfCall({"FLUSHALL"}), IsEmpty());
}

}  // namespace
}  // namespace seshat
