#include "commands.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cstdio>
#include <string_view>
#include <utility>

#include "seshat/base/setting_text.h"

namespace seshat {

std::string FullName(const CLI::App& command) {
  const CLI::App* const parent = command.get_parent();
  return parent == nullptr ? command.get_name() : FullName(*parent) + " " + command.get_name();
}

CommandFailure::CommandFailure(int exit_status, std::string text)
    : status(exit_status), message(std::move(text)) {}

CommandFailure::CommandFailure(const Error& error) : message(error.message()) {
  const ErrorCode code = error.code();
  if (code == ErrorCode::kNotFound || code == ErrorCode::kFailedPrecondition ||
      code == ErrorCode::kInvalidArgument) {
    status = kExitUsage;
  }
}

std::unexpected<CommandFailure> Fail(int exit_status, std::string message) {
  return std::unexpected(CommandFailure(exit_status, std::move(message)));
}

void SetAction(CLI::App& command, std::function<CommandResult()> action) {
  command.callback([&command, action = std::move(action)] {
    const CommandResult result = action();
    if (result) throw CLI::RuntimeError(*result);
    std::fflush(stdout);
    fmt::print(stderr, "{}: {}\n", FullName(command), result.error().message);
    throw CLI::RuntimeError(result.error().status);
  });
}

CLI::Validator LocalPath(const std::string& hint) {
  if (hint.ends_with("DIR")) {
    return Allow("a directory on this machine, not a URL or a stream", [](const std::string& text) {
      return !text.empty() && text != "-" && !HasUrlScheme(text);
    });
  }
  if (hint != "F" && hint != "FILE") return {};
  return Allow("a file on this machine, not a URL",
               [](const std::string& text) { return !HasUrlScheme(text); });
}

CLI::Validator Allow(const std::string& allowed, std::function<bool(const std::string&)> is_valid) {
  const auto check = [allowed, is_valid = std::move(is_valid)](const std::string& text) {
    return is_valid(text) ? std::string() : text + ": allowed: " + allowed;
  };
  return {check, ""};
}

// CLI::PositiveNumber would name the whole range of a double in its message.
CLI::Validator IdOf(const std::string& kind) {
  return Allow("a " + kind + "'s number, 1 and above", [](const std::string& text) {
    return !text.empty() && text.size() < 20 && text.front() != '0' &&
           text.find_first_not_of("0123456789") == std::string::npos;
  });
}

ConfigSources EnvironmentSources() {
  ConfigSources sources;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const std::size_t equals = text.find('=');
    if (equals == std::string_view::npos) continue;
    const std::string_view name = text.substr(0, equals);
    const std::string_view value = text.substr(equals + 1);
    if (name.starts_with("SESHAT_")) sources.variables.emplace_back(name, value);
    if (name.starts_with("OTEL_")) sources.otel_variables.emplace_back(name, value);
  }
  return sources;
}

}  // namespace seshat
