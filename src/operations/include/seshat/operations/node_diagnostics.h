// This node's part of `seshat diagnose`. Secrets, keys and values are left out before it is sent.
#pragma once

#include "seshat/admin/health_source.h"
#include "seshat/config/node_config.h"
#include "seshat/operations/cluster_inquiry.h"
#include "seshat/service/service.h"
#include "seshat/telemetry/metric_registry.h"

namespace seshat {

// Also puts the version and commit into every answer.
// Lifetime: all but `config` outlive the handler.
InquiryHandler DiagnosticsHandler(const NodeConfig& config, const HealthSource& health,
                                  const MetricRegistry& metrics, const Service& service);

}  // namespace seshat
