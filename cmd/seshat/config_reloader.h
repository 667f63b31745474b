// What `seshat serve` does on SIGHUP: reads the configuration again and applies what it can.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/config/node_config.h"
#include "seshat/node/node.h"

namespace seshat {

// Threads: immutable.
class ConfigReloader {
 public:
  // `running` is what `sources` have just given.
  ConfigReloader(ConfigSources sources, NodeConfig running);

  // Logs the outcome. The node keeps running whatever the files contain.
  // Returns whether they were applied.
  bool Reload(Node& node) const;

 private:
  // The settings that have changed since the start and take effect only after a restart.
  Result<std::vector<std::string>> Apply(Node& node) const;

  const ConfigSources sources_;
  const NodeConfig running_;
  const std::map<std::string, std::string> file_values_;  // at the start, by dotted key
};

}  // namespace seshat
