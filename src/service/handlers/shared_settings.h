// Changes cluster settings, and brings them into effect on all nodes.
//
// Every node gets them from its replica of the system group. A replica may lag, so the node that
// made a change also sends the committed settings to all members before it replies.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "connection/session.h"
#include "seshat/cluster/cluster_settings.h"

namespace seshat {

// Updates the subsystems that depend on parameters. Threads: any; never blocks.
void OnParametersChanged(Subsystems& node);

// Uses committed settings that a node has sent. False while this node's subscribers would still
// miss events of some shard: call it again soon. Threads: any; never blocks.
bool AdoptSettings(Subsystems& node, const std::string& encoded);

// The change that sets a parameter, or removes its cluster setting. `name` is in lower case.
// Errors: kInvalidArgument. The message never has the value.
Result<SettingsChange> PlanSettingsChange(const std::string& name,
                                          const std::optional<std::string>& value);

// Commits a valid change, and waits until each member uses it or has not answered for a second.
// Errors: kOutcomeUnknown. Nothing has changed after kUnavailable or kFailedPrecondition.
Future<Status> ShareSettings(std::shared_ptr<Subsystems> node, ShardCalls calls,
                             SettingsChange change);

}  // namespace seshat
