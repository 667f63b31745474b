// A replica stops at a log entry whose command it does not know. A command that the latest release
// lacks must therefore wait for a feature level that this release does not support.
#include <gtest/gtest.h>

#include <fstream>
#include <set>
#include <string>
#include <vector>

#include "seshat/apply/data_command_table.h"

namespace seshat {
namespace {

constexpr char kLatestReleaseNames[] = "tests/releases/e162202/names.txt";
constexpr FeatureLevel kLatestReleaseLevel = kFeatureLevelShards;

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

}  // namespace
}  // namespace seshat
