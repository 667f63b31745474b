// The cluster's records as bytes: ClusterState as the rows of `system_data`, the commands of the
// system group, and the messages of a join.
//
// The messages' meaning is in docs/formats.md; nothing else in this layer knows their encoding.
#pragma once

#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/cluster/shard_changes.h"
#include "seshat/replica/state_reports.h"

namespace seshat {

namespace v1 {
class NodeInfo;
}  // namespace v1

v1::NodeInfo ToProto(const ClusterMember& member);
ClusterMember FromProto(const v1::NodeInfo& info);

inline constexpr std::string_view kMembershipRowKey = "membership";
inline constexpr std::string_view kShardMapRowKey = "shardmap";
inline constexpr std::string_view kSettingsRowKey = "settings";

std::string EncodeMembershipRow(const ClusterState& state);
std::string EncodeShardMapRow(const ClusterState& state);
std::string EncodeSettingsRow(const ClusterState& state);

// Each replaces its part of `state`.
// Errors: kCorruption, naming the row; kFailedPrecondition when a newer version wrote it.
Status DecodeMembershipRow(std::string_view bytes, ClusterState& state);
Status DecodeShardMapRow(std::string_view bytes, ClusterState& state);
Status DecodeSettingsRow(std::string_view bytes, ClusterState& state);

struct BootstrapClusterCommand {
  ClusterState initial;
};
struct RegisterNodeCommand {
  ClusterMember member;
};
struct AddNodeCommand {
  ClusterMember member;
};
struct RemoveNodeCommand {
  NodeId node;
};
struct ForgetNodeCommand {
  NodeId node;
};
struct RaiseFeatureLevelCommand {
  FeatureLevel level;
  bool is_forced = false;
};
using SystemCommand =
    std::variant<BootstrapClusterCommand, RegisterNodeCommand, StateReport, AddNodeCommand,
                 RemoveNodeCommand, ReplicaPlacement, ForgetNodeCommand, ShardChange,
                 RaiseFeatureLevelCommand, SettingsChange>;

// Errors: kCorruption; kFailedPrecondition for a newer version or an unknown kind.
Result<SystemCommand> DecodeSystemCommand(std::string_view bytes);

// What a node that wants to join a cluster asks one of its members.
std::string EncodeJoinRequest(const ClusterMember& node);
// Errors: kCorruption; kFailedPrecondition for a newer version.
Result<ClusterMember> DecodeJoinRequest(std::string_view bytes);

struct JoinReply {
  std::string refusal;        // empty: the node is a member now
  bool is_permanent = false;  // trying again will not help until an operator acts
  // Of one that is not refused: whom it belongs to from now on, and whom to turn to.
  std::string cluster_id;
  std::vector<ClusterMember> members;  // ascending by id; maybe not the newest

  bool operator==(const JoinReply&) const = default;
};

std::string EncodeJoinReply(const JoinReply& reply);
// Errors: as DecodeJoinRequest.
Result<JoinReply> DecodeJoinReply(std::string_view bytes);

}  // namespace seshat
