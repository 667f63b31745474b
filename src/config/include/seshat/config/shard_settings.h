// The settings shards.*, which the cluster's settings override while a node runs.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/clients/parameter_state.h"
#include "seshat/cluster/cluster_settings.h"
#include "seshat/config/node_config.h"

namespace seshat {

bool IsShardSetting(std::string_view name);

// The text that the cluster stores for a value that is written as in the configuration file.
// Pre: IsShardSetting(name). Errors: kInvalidArgument with only what is allowed.
Result<std::string> CanonicalShardSetting(std::string_view name, std::string_view text);

// Ignores a value that this release does not accept.
ShardSettings ShardSettingsInUse(const ShardSettings& configured, const ClusterSettings& cluster);

std::vector<ParameterState> DescribeShardSettings(const ShardSettings& configured,
                                                  const ClusterSettings& cluster);

}  // namespace seshat
