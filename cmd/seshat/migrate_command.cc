#include "migrate_command.h"

#include <fmt/format.h>

#include "inspection_output.h"
#include "seshat/offline/migration.h"

namespace seshat {
namespace {

void PrintMigratedDirectories(const MigrationReport& report) {
  std::vector<std::string> members;
  for (const FoundingMember& member : report.members) {
    members.push_back(
        fmt::format("{}={}", member.node.value(), member.internal_address.ToString()));
  }
  fmt::print("Migrated {} keys. Start the nodes with the same settings as before.\n",
             report.key_count);
  for (const NodeId node : report.missing) {
    fmt::print(
        "Node {0} was not migrated. Give it a new directory first:\n"
        "  seshat snapshot restore --from {1} --data-dir NEW-DIR --node-id {0} "
        "--initial-members {2}\n",
        node.value(), report.backup.string(), fmt::join(members, ","));
  }
  fmt::print("{} is a backup of the migrated data. You can delete it once all nodes run.\n",
             report.backup.string());
}

}  // namespace

int RunMigrate(const MigrateCommandOptions& options) {
  const bool is_snapshot = !options.snapshot.empty();
  const Result<MigrationReport> report =
      is_snapshot ? MigrateSnapshot(options.snapshot, options.to)
                  : MigrateDirectories({options.data_dirs.begin(), options.data_dirs.end()});
  if (!report) return PrintFailure("seshat migrate", report.error());
  if (is_snapshot) {
    fmt::print("Migrated {} keys. Restore them with: seshat snapshot restore --from {}\n",
               report->key_count, report->backup.string());
  } else {
    PrintMigratedDirectories(*report);
  }
  return 0;
}

}  // namespace seshat
