// What operators read: the names of groups, and the JSON that the admin routes and
// `seshat ... --json` share.
//
// Field names are public: docs/upgrading.md.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "seshat/admin/health_source.h"
#include "seshat/admin/node_control.h"
#include "seshat/base/ids.h"

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace seshat {

// "system", "data"; "shard 2" and so on for the groups after the first shard.
std::string GroupName(GroupId group);

// The group that `text` names: "system", "data", or any group's number.
std::optional<GroupId> ParseGroupName(std::string_view text);

// All fields by their names, in the order of the .proto file.
std::string ToJson(const google::protobuf::Message& message);

// Each has `outcome` first and `problem` last. `result` may be null.
std::string ToJson(ControlOutcome outcome, const google::protobuf::Message* result,
                   std::string_view problem);
// `status` is the answering node's, and supplies the leader's admin address.
std::string ToJson(const TransferAnswer& answer, GroupId group, const v1::StatusReport& status);
std::string ToJson(const SnapshotAnswer& answer);
std::string ToJson(const MemberAnswer& answer, NodeId answering);

}  // namespace seshat
