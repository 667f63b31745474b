// Reads the password and the cluster secret from their files, however an editor saved them.
#pragma once

#include <string>
#include <vector>

#include "seshat/base/cluster_secrets.h"
#include "seshat/base/error.h"
#include "seshat/config/node_config.h"

namespace seshat {

// Sets the secrets of `loaded.config` and adds warnings. No message quotes a file's content.
// Errors: kIo; kInvalidArgument for a file that is blank or too short.
Status ReadSecretFiles(LoadedConfig& loaded);

// Reads `file` and, if it exists, "`file`.next". Errors: as ReadSecretFiles.
Result<ClusterSecrets> ReadClusterSecrets(const std::string& file,
                                          std::vector<std::string>& warnings);

}  // namespace seshat
