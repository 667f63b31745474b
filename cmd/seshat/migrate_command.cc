// `seshat migrate`: converts the directories of a stopped cluster, or a snapshot, from format 1.
#include <fmt/format.h>

#include <memory>
#include <vector>

#include "commands.h"
#include "inspection_output.h"
#include "output_paths.h"
#include "seshat/base/try.h"
#include "seshat/offline/migration.h"

namespace seshat {
namespace {

struct MigrateFlags {
  std::vector<std::string> data_dirs;
  std::string snapshot;  // instead of data_dirs
  std::string to;        // with snapshot
};

void PrintMigratedDirectories(const MigrationReport& report) {
  fmt::print("Migrated {} keys. Start the nodes with the same settings as before.\n",
             report.key_count);
  for (const NodeId node : report.missing) {
    fmt::print(
        "Node {0} was not migrated. Give it a new directory first:\n"
        "  seshat snapshot restore --from {1} --data-dir NEW-DIR --node-id {0} "
        "--initial-members {2}\n",
        node.value(), report.backup.string(), InitialMembersText(report.members));
  }
  fmt::print("{} is a backup of the migrated data. You can delete it once all nodes run.\n",
             report.backup.string());
}

CommandResult RunMigrate(const MigrateFlags& flags) {
  if (flags.snapshot.empty()) {
    SESHAT_TRY_ASSIGN(const MigrationReport report,
                      MigrateDirectories({flags.data_dirs.begin(), flags.data_dirs.end()}));
    PrintMigratedDirectories(report);
  } else {
    SESHAT_TRY_ASSIGN(const MigrationReport report, MigrateSnapshot(flags.snapshot, flags.to));
    fmt::print("Migrated {} keys. Restore them with: seshat snapshot restore --from {}\n",
               report.key_count, report.backup.string());
  }
  return 0;
}

}  // namespace

void AddMigrateCommand(CLI::App& app) {
  CLI::App& migrate = *app.add_subcommand(
      "migrate", "Convert stopped nodes or a snapshot from data format 1 (release 9e89103)");
  const auto flags = std::make_shared<MigrateFlags>();
  AddOption(migrate, "--data-dir", flags->data_dirs, "DIR",
            "converted in place; repeat for each node, at least a majority");
  CLI::Option* const snapshot = AddOption(migrate, "--snapshot", flags->snapshot, "SNAPSHOT-DIR",
                                          "a snapshot to convert; it is not changed");
  CLI::Option* const to =
      AddOption(migrate, "--to", flags->to, "DIR", "a new directory for the converted snapshot");
  snapshot->excludes("--data-dir")->needs(to);
  to->needs(snapshot)->check(OutsideStoredData());
  SetAction(migrate, [flags] { return RunMigrate(*flags); });
}

}  // namespace seshat
