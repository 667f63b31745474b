// The `seshat` program: parses the command line, which runs one of the subcommands.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <system_error>
#include <vector>

#include "build_commit.h"
#include "commands.h"
#include "seshat/keyspace/applied_state.h"

namespace seshat {
namespace {

std::string VersionText() {
  return fmt::format(
      "seshat {}\ncommit: {}\ndata formats: {} to {} (1 with seshat migrate)\n"
      "feature levels: {} to {}",
      SESHAT_VERSION, BuildCommit(), kDataFormatMin, kDataFormatMax, kFeatureLevelLiveMin.value(),
      kFeatureLevelMax.value());
}

// CLI11 reports a misspelled subcommand as a missing one, and names no alternative to it or to the
// option --admin of older releases. Returns false if CLI11's own message is enough.
bool ExplainUsageError(const CLI::App& app) {
  const CLI::App* command = &app;
  while (!command->get_subcommands().empty()) command = command->get_subcommands().front();
  const std::string path = FullName(*command);
  const std::vector<std::string> unknown = command->remaining();
  const auto is_admin = [](const std::string& word) {
    return word == "--admin" || word.starts_with("--admin=");
  };
  if (command->get_option_no_throw("--addr") != nullptr && std::ranges::any_of(unknown, is_admin)) {
    fmt::print(stderr, "{}: --admin was removed. Use --addr with the node's internal address.\n",
               path);
    return true;
  }
  if (command->get_require_subcommand_min() == 0) return false;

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

int Main(std::vector<std::string> arguments) {
  CLI::App app{"Seshat: a distributed key-value store that speaks the Redis protocol", "seshat"};
  app.set_version_flag("--version", VersionText());
  app.require_subcommand(1);
  for (const auto add :
       {AddServeCommand,     AddClusterCommand,  AddLeaderCommands,  AddNodeCommands,
        AddShardCommands,    AddClockCommands,   AddTopCommand,      AddInspectCommand,
        AddSnapshotCommands, AddBackupCommand,   AddArchiveCommands, AddRestoreCommand,
        AddRecoverCommand,   AddMigrateCommand,  AddImportCommand,   AddExportCommand,
        AddStatusCommand,    AddDiagnoseCommand, AddConfigCommands,  AddCertCommand,
        AddSecretCommands}) {
    add(app);
  }
  if (!arguments.empty() && arguments.front() == "help") {
    arguments.erase(arguments.begin());
    arguments.emplace_back("--help");
  }
  std::ranges::reverse(arguments);  // CLI11 takes them from the back
  try {
    app.parse(arguments);
    return 0;
  } catch (const CLI::RuntimeError& finished) {
    return finished.get_exit_code();
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() != 0 && ExplainUsageError(app)) return kExitUsage;
    return app.exit(error) == 0 ? 0 : kExitUsage;
  } catch (const std::system_error& error) {  // fmt::print throws it if a write fails
    std::fprintf(stderr, "seshat: %s\n", error.what());
    return kExitFailure;
  }
}

// Otherwise a data file could take the number of a closed stream, and receive its output.
// Writes to a closed standard output still fail.
void OccupyClosedStreams() {
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    if (::fcntl(stream, F_GETFD) >= 0) continue;
    ::open("/dev/null", stream == STDERR_FILENO ? O_WRONLY : O_RDONLY);
  }
}

int CheckOutput(int status) {
  if (std::fflush(stdout) == 0 && std::ferror(stdout) == 0) return status;
  std::fputs("seshat: cannot write to standard output; changes already made remain\n", stderr);
  return status == 0 ? kExitFailure : status;
}

}  // namespace
}  // namespace seshat

int main(int argc, char** argv) {
  // Data, snapshots, backups and logs are private, including the files that RocksDB creates.
  ::umask(S_IRWXG | S_IRWXO);
  // Resolves names with getaddrinfo, like all other connections. gRPC's default, c-ares, waits for
  // a DNS server to answer about IPv6 even if /etc/hosts has the name. There is no API for this.
  ::setenv("GRPC_DNS_RESOLVER", "native", /*replace=*/0);
  seshat::OccupyClosedStreams();
  return seshat::CheckOutput(seshat::Main({argv + 1, argv + argc}));
}
