#include "seshat/apply/data_command_table.h"

#include "command_runs.h"
#include "seshat/apply/cluster_password.h"
#include "seshat/apply/script_round.h"
#include "seshat/commands/command_groups.h"
#include "sessions.h"
#include "waiting_clients.h"

namespace seshat {

const CommandTable& DataCommandTable() {
  static const CommandTable table([] {
    std::vector<std::span<const CommandSpec>> rows = DataCommands();
    rows.push_back(ClusterPasswordCommands());
    rows.push_back(MemoryUsageCommands());
    rows.push_back(RoundCommands());
    rows.push_back(SessionCommands());
    rows.push_back(ShardCommands());
    rows.push_back(SlotCommands());
    rows.push_back(WaitingCommands());
    return rows;
  }());
  return table;
}

}  // namespace seshat
