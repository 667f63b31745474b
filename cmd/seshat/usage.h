// Parsing of the command line, with help and usage errors.
#pragma once

#include <CLI/CLI.hpp>
#include <optional>
#include <string>
#include <vector>

namespace seshat {

inline constexpr int kExitUsage = 2;

// Parses `arguments`, which do not include the program's name. `help COMMAND` means
// `COMMAND --help`. Returns the exit status if it has printed help, the version or an error.
std::optional<int> ParseCommandLine(CLI::App& app, std::vector<std::string> arguments);

}  // namespace seshat
