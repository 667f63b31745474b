// Translates a node's configuration into the options of its components.
#pragma once

#include <cstddef>

#include "seshat/balance/balance_options.h"
#include "seshat/clients/service_options.h"
#include "seshat/cluster/cluster_settings.h"
#include "seshat/config/node_config.h"
#include "seshat/ports/rng.h"
#include "seshat/raft/fitness.h"
#include "seshat/telemetry/otlp_exporter.h"

namespace seshat {

std::size_t RequestBytesMax(const NodeConfig& config);
ServiceOptions ServiceOptionsOf(const NodeConfig& config, Rng& rng);
BalanceOptions BalanceOptionsOf(const NodeConfig& config, const ClusterSettings& cluster);
FitnessOptions FitnessOptionsOf(const NodeConfig& config);
OtlpOptions OtlpOptionsOf(const NodeConfig& config);

}  // namespace seshat
