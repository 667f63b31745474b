// A replica stops at a log entry whose command it does not know. A command that the latest release
// lacks must therefore wait for a feature level that this release does not support.
#include <gtest/gtest.h>

#include <fstream>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/data_command_table.h"
#include "test_shard.h"

namespace seshat {
namespace {

constexpr char kLatestReleaseNames[] = "tests/releases/1.0.0/names.txt";
constexpr FeatureLevel kLatestReleaseLevel = kFeatureLevelResilient;

std::set<std::string> CommandsOfLatestRelease() {
  std::set<std::string> commands;
  std::ifstream names(kLatestReleaseNames);
  for (std::string kind, name; names >> kind && std::getline(names >> std::ws, name);) {
    if (kind == "command" || kind == "internal-command") commands.insert(name);
  }
  return commands;
}

std::vector<const CommandSpec*> CommandsThatEntriesMayHold() {
  std::vector<const CommandSpec*> specs;
  for (const CommandSpec* const spec : DataCommandTable().commands()) {
    specs.push_back(spec);
    for (const CommandSpec& subcommand : spec->subcommands) specs.push_back(&subcommand);
  }
  return specs;
}

TEST(CommandLevelsTest, NewCommandsAndOnlyThoseNeedANewLevel) {
  const std::set<std::string> released = CommandsOfLatestRelease();
  ASSERT_TRUE(released.contains("get")) << "run the test in the root of the repository";

  for (const CommandSpec* const spec : CommandsThatEntriesMayHold()) {
    const bool is_new = !released.contains(std::string(spec->full_name));

    EXPECT_EQ(spec->level > kLatestReleaseLevel, is_new)
        << spec->full_name << (is_new ? " is new: set .level in its row" : " is released");
    EXPECT_LE(spec->level, kFeatureLevelMax) << spec->full_name;
  }
}

TEST(CommandLevelsTest, AnEntryBelowTheLevelOfItsCommandChangesNothing) {
  TestShard shard;
  shard.level = kFeatureLevelShards;
  const auto apply = [&](const std::vector<std::string_view>& call) {
    return shard.Apply(EncodeClientCommand(0, call)).text;
  };

  EXPECT_EQ(apply({"MSETEX", "1", "k", "v"}),
            "TRYAGAIN 'msetex' needs feature level 3, and the shard is below it; not applied");
  EXPECT_EQ(apply({"SET", "k", "v", "IFNE", "x"}), "ERR syntax error");
  EXPECT_EQ(apply({"ZRANK", "z", "m", "WITHSCORE"}),
            "ERR wrong number of arguments for 'zrank' command");
  EXPECT_EQ(shard.applied().KeyCount(), 0U);
}

}  // namespace
}  // namespace seshat
