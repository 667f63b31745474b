// The JSON of operator requests, which the admin routes and `seshat ... --json` share.
//
// Field names are public: docs/upgrading.md.
#pragma once

#include <string>
#include <string_view>

#include "seshat/admin/health_source.h"
#include "seshat/admin/node_control.h"
#include "seshat/base/ids.h"

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace seshat {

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
