// The subcommands of `seshat`, and what they share. Each defines its flags in a file of its own.
#pragma once

#include <CLI/CLI.hpp>
#include <expected>
#include <functional>
#include <string>

#include "seshat/base/error.h"
#include "seshat/config/node_config.h"

namespace seshat {

void AddServeCommand(CLI::App& app);
void AddConfigCommands(CLI::App& app);
void AddClusterCommand(CLI::App& app);
void AddCertCommand(CLI::App& app);
void AddCertCheckCommand(CLI::App& cert);
void AddSecretCommands(CLI::App& app);
void AddLeaderCommands(CLI::App& app);
void AddNodeCommands(CLI::App& app);
void AddShardCommands(CLI::App& app);
void AddClockCommands(CLI::App& app);
void AddInspectCommand(CLI::App& app);
void AddSnapshotCommands(CLI::App& app);
void AddSnapshotFetchCommand(CLI::App& snapshot);
void AddSnapshotRestoreCommand(CLI::App& snapshot);
void AddBackupCommand(CLI::App& app);
void AddArchiveCommands(CLI::App& app);
void AddRestoreCommand(CLI::App& app);
void AddExportCommand(CLI::App& app);
void AddRecoverCommand(CLI::App& app);
void AddMigrateCommand(CLI::App& app);
void AddImportCommand(CLI::App& app);
void AddStatusCommand(CLI::App& app);
void AddTopCommand(CLI::App& app);
void AddDiagnoseCommand(CLI::App& app);

inline constexpr int kExitFailure = 1;  // the command failed, or found a problem
inline constexpr int kExitUsage = 2;    // bad usage, a refusal, or no node answers

struct CommandFailure {
  CommandFailure(int exit_status, std::string text);
  // kExitUsage if the request cannot be met as given, else kExitFailure. Implicit, for SESHAT_TRY.
  CommandFailure(const Error& error);

  int status = kExitFailure;
  std::string message;
};

// An exit status, or a failure that has not been printed yet.
using CommandResult = std::expected<int, CommandFailure>;
std::unexpected<CommandFailure> Fail(int exit_status, std::string message);

// "seshat node add"
std::string FullName(const CLI::App& command);

// Runs `action` if `command` is chosen, once the whole command line is parsed. A failure is printed
// after the command's name. The exit status reaches main as a CLI::RuntimeError.
void SetAction(CLI::App& command, std::function<CommandResult()> action);

// Rejects a URL if `hint` stands for a path: F, FILE or ...DIR. Rejects "" and "-" as a directory.
CLI::Validator LocalPath(const std::string& hint);

// `hint` stands for the value in the help text, and tells LocalPath what to check.
template <typename Value>
CLI::Option* AddOption(CLI::App& command, const std::string& name, Value& value,
                       const std::string& hint, const std::string& help) {
  return command.add_option(name, value, help)->option_text(hint)->check(LocalPath(hint));
}

// Rejects a value unless `is_valid`, with the message "VALUE: allowed: `allowed`".
CLI::Validator Allow(const std::string& allowed, std::function<bool(const std::string&)> is_valid);
// The id of a "node" or a "shard".
CLI::Validator IdOf(const std::string& kind);

// The SESHAT_ and OTEL_ variables of this process.
ConfigSources EnvironmentSources();

}  // namespace seshat
