// `seshat migrate`: converts the data directories of a stopped cluster, or a snapshot, from data
// format 1.
#pragma once

#include <string>
#include <vector>

namespace seshat {

struct MigrateCommandOptions {
  std::vector<std::string> data_dirs;
  std::string snapshot;  // instead of data_dirs
  std::string to;        // with snapshot
};

// Returns the exit status: 0 done, 1 damage or an I/O error, 2 refused.
int RunMigrate(const MigrateCommandOptions& options);

}  // namespace seshat
