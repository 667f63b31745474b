#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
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
    EXPECT_TRUE(node.combine == nullptr || node.on_each_node != nullptr);
    EXPECT_TRUE(node.on_each_node == nullptr || node.combine != nullptr ||
                node.serve_async != nullptr);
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

TEST(NodeCommandsTest, BadOptionsOfClientAreErrorRepliesAlsoInExec) {
  const std::pair<TestClient::Command, std::string> cases[] = {
      {{"client", "list", "id"}, "syntax error"},
      {{"client", "list", "id", "1", "0"}, "Invalid client ID"},
      {{"client", "list", "type", "x"}, "Unknown client type 'x'"},
      {{"client", "kill", "id", "0"}, "client-id should be greater than 0"},
      {{"client", "kill", "user", "x"}, "No such user 'x'"},
      {{"client", "kill", "skipme", "x"}, "syntax error"},
      {{"client", "kill", "x", "yes"}, "syntax error"},
      {{"client", "unblock", "x", "y"}, "CLIENT UNBLOCK reason should be TIMEOUT or ERROR"},
      {{"client", "pause", "1", "all", "x"}, "CLIENT PAUSE mode must be WRITE or ALL"},
      {{"client", "no-evict", "x"}, "syntax error"},
      {{"client", "redirect", "x"}, "CLIENT REDIRECT takes ON or OFF"},
      {{"client", "tracking", "on", "bcast", "prefix"}, "syntax error"},
      {{"client", "tracking", "on", "redirect", "x"}, "Invalid client ID"},
  };
  TestNode node;
  TestClient client(node);
  for (const auto& [command, error] : cases) {
    EXPECT_EQ(client.Run(command), "-ERR " + error + "\r\n");

    client.Run({"multi"});
    client.Run(command);
    EXPECT_EQ(client.Run({"exec"}), "*1\r\n-ERR " + error + "\r\n");
  }
}

}  // namespace

}  // namespace seshat
