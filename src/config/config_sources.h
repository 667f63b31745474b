// Gathers the texts of settings from the file, the environment and the flags, by precedence.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/config/node_config.h"

namespace seshat {

enum class SourceKind { kFile, kEnvironment, kFlag };  // a later one wins

struct GivenValue {
  std::string text = {};
  std::string origin = {};  // for messages: "--data-dir", "SESHAT_DATA_DIR", "seshat.toml:3"
  SourceKind source = SourceKind::kFile;
};

struct GivenValues {
  std::string file = {};                               // empty: none
  std::map<std::string_view, GivenValue> fields = {};  // by TOML key
  std::map<std::string, GivenValue> redis_parameters = {};
};

// Errors: kIo; kInvalidArgument for a file that is not TOML, an unknown field or flag, or two data
//         directories.
Result<GivenValues> CollectSettings(const ConfigSources& sources,
                                    std::vector<std::string>& warnings);

// Checks the variables that begin with SESHAT_ and are not settings. Most only cause a warning,
// because Kubernetes, Docker and scripts set such variables too.
// Errors: kInvalidArgument if ignoring a variable would leave the node less protected than the
// operator intended, or if it misspells a setting. The message never has its value.
Status CheckUnknownVariables(const ConfigSources& sources, const NodeConfig& config);

}  // namespace seshat
