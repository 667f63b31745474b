#include "usage.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>

namespace seshat {
namespace {

// CLI11 reports a misspelled subcommand as a missing one, and names no alternative.
bool ExplainMissingSubcommand(const CLI::App& app) {
  const CLI::App* command = &app;
  std::string path = app.get_name();
  while (!command->get_subcommands().empty()) {
    command = command->get_subcommands().front();
    path += " " + command->get_name();
  }
  if (command->get_require_subcommand_min() == 0) return false;

  const std::vector<std::string> unknown = command->remaining();
  if (unknown.empty() || unknown.front().starts_with('-')) {
    fmt::print(stderr, "{}: a subcommand is required\n", path);
  } else {
    fmt::print(stderr, "{}: unknown subcommand \"{}\"\n", path, unknown.front());
  }
  std::vector<std::string> names;
  for (const CLI::App* each : command->get_subcommands(nullptr)) names.push_back(each->get_name());
  fmt::print(stderr, "Subcommands: {}\nRun \"{} --help\" for more information.\n",
             fmt::join(names, ", "), path);
  return true;
}

}  // namespace

std::optional<int> ParseCommandLine(CLI::App& app, std::vector<std::string> arguments) {
  if (!arguments.empty() && arguments.front() == "help") {
    arguments.erase(arguments.begin());
    arguments.emplace_back("--help");
  }
  std::ranges::reverse(arguments);  // CLI11 takes them from the back
  try {
    app.parse(arguments);
    return std::nullopt;
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() != 0 && ExplainMissingSubcommand(app)) return kExitUsage;
    return app.exit(error) == 0 ? 0 : kExitUsage;
  }
}

}  // namespace seshat
