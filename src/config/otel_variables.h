// OpenTelemetry's standard environment variables, as defaults for the table [telemetry].
// The SDK itself reads those for headers, certificates, compression and resource attributes.
// Source: the OpenTelemetry specification, "Environment Variable Specification" and "OpenTelemetry
// Protocol Exporter".
#pragma once

#include "config_sources.h"
#include "seshat/config/node_config.h"

namespace seshat {

// Completes `loaded.config.telemetry`. A value that cannot be used is ignored with a warning, which
// does not quote it: platforms set these variables for all programs, and a URL may hold a token.
void ApplyOtelVariables(const ConfigSources& sources, const GivenValues& given,
                        LoadedConfig& loaded);

}  // namespace seshat
