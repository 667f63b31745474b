// The console's part of an inquiry: one node's answer, and the answers of all nodes as JSON.
// Each JSON object lists the nodes that did not answer in "missing".
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "seshat/service/service.h"
#include "seshat/telemetry/timeline.h"
#include "seshat/v1/inquiry.pb.h"

namespace seshat {

void ReportSlowCommands(const Service& service, v1::ConsoleAnswer& answer);
void ReportEvents(const Timeline& timeline, const v1::ConsoleQuestion& question,
                  v1::ConsoleAnswer& answer);

nlohmann::json MissingNodesJson(const v1::InquiryResponse& response);
nlohmann::json ClusterResourcesJson(const v1::InquiryResponse& response);
// These two are sorted newest first, by each node's own clock.
nlohmann::json ClusterSlowLogJson(const v1::InquiryResponse& response);
nlohmann::json ClusterEventsJson(const v1::InquiryResponse& response);

}  // namespace seshat
