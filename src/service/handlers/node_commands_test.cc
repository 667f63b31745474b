#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "handlers/node_commands.h"
#include "test_node.h"

namespace seshat {
namespace {

std::vector<const CommandSpec*> EveryRow() {
  std::vector<const CommandSpec*> rows;
  for (const CommandSpec* spec : AllCommands().commands()) {
    if (spec->subcommands.empty()) rows.push_back(spec);
    for (const CommandSpec& subcommand : spec->subcommands) rows.push_back(&subcommand);
  }
  return rows;
}

TEST(NodeCommandsTest, EveryRowSaysHowItRuns) {
  for (const CommandSpec* spec : EveryRow()) {
    SCOPED_TRACE(spec->full_name);
    const NodePolicy& node = spec->node;
    const bool is_async = node.serve_async != nullptr || node.on_each_node != nullptr;

    EXPECT_TRUE(spec->run != nullptr || spec->serve != nullptr || is_async ||
                node.before_log != nullptr || node.encode != nullptr);
    EXPECT_EQ(node.before_log != nullptr, Has(spec->flags, CommandFlag::kRunsScripts));
    EXPECT_EQ(node.on_each_node != nullptr, node.combine != nullptr);
    EXPECT_TRUE(!is_async || Has(spec->flags, CommandFlag::kAlone));
    EXPECT_TRUE(node.on_leader == nullptr || node.check != nullptr);
  }
}

TEST(NodeCommandsTest, EveryHelpListsItsSubcommands) {
  TestNode node;
  TestClient client(node);
  for (const CommandSpec* spec : AllCommands().commands()) {
    if (spec->subcommands.empty()) continue;
    SCOPED_TRACE(spec->full_name);

    const std::string lines = "*" + std::to_string(1 + 2 * spec->subcommands.size()) + "\r\n";
    EXPECT_THAT(client.Run({std::string(spec->full_name), "help"}), testing::StartsWith(lines));
  }
}

}  // namespace

}  // namespace seshat
