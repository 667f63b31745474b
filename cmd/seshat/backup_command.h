// `seshat backup`: copies all shards of a running cluster as of one moment.
#pragma once

#include <filesystem>

#include "seshat/rpc/operator_client.h"

namespace seshat {

// Makes the backup's folder in `to`. Gives the exit status: 0 when the backup is whole and on the
// disk, 1 when it is not, 2 when a node does not answer.
int RunBackup(const OperatorClient& node, const std::filesystem::path& to, bool as_json);

}  // namespace seshat
