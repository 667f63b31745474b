#include "admin_address.h"

#include <fmt/format.h>
#include <google/protobuf/util/json_util.h>

#include <chrono>

#include "seshat/admin/admin_client.h"
#include "seshat/base/try.h"

namespace seshat {

Result<v1::StatusReport> GetStatusAtAdmin(const std::string& admin_address) {
  SESHAT_TRY_ASSIGN(const AdminResponse page,
                    AdminGet(admin_address, "/status", std::chrono::seconds(5)));
  google::protobuf::util::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  v1::StatusReport report;
  if (page.status == 200 &&
      google::protobuf::util::JsonStringToMessage(page.body, &report, options).ok() &&
      report.node_id() != 0) {
    return report;
  }
  return MakeError(ErrorCode::kFailedPrecondition,
                   fmt::format("{} does not serve a node's /status (HTTP {}); use --addr with the "
                               "node's internal address",
                               admin_address, page.status));
}

Result<std::string> InternalAddressAtAdmin(const std::string& admin_address) {
  SESHAT_TRY_ASSIGN(const v1::StatusReport report, GetStatusAtAdmin(admin_address));
  for (const v1::MemberReport& member : report.nodes()) {
    if (member.is_self() && !member.internal_address().empty()) return member.internal_address();
  }
  return MakeError(ErrorCode::kUnavailable,
                   fmt::format("the node at {} is not a member of a cluster yet", admin_address));
}

}  // namespace seshat
