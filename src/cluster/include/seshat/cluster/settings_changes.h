// The command of the system group that changes cluster settings.
#pragma once

#include <optional>
#include <string>

#include "seshat/cluster/cluster_state.h"
#include "seshat/resp/reply.h"

namespace seshat {

// Pre: the cluster is at kFeatureLevelResilient. An older node would stop at the command.
std::string EncodeSettingsChange(const SettingsChange& change);

// Applies all of `change`, and replies with the new settings, encoded. A refusal is an error reply
// and changes nothing. Pure, and the same on every node.
Reply ApplySettingsChange(const SettingsChange& change, ClusterState& state);

std::string EncodeClusterSettings(const ClusterSettings& settings);
// Empty if the bytes are malformed.
std::optional<ClusterSettings> DecodeClusterSettings(const std::string& bytes);

}  // namespace seshat
