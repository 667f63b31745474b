// The archive's status as a part of the node's status, and as metrics.
#pragma once

#include "seshat/archive/archive_status.h"
#include "seshat/base/archive_settings.h"
#include "seshat/ports/metrics.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {

// Adds a problem too, if the archive is far behind, or fails before anything is restorable.
void AddArchiveReport(const ArchiveSettings& settings, const ArchiveStatus& status,
                      v1::StatusReport& report);

// Counters grow by the difference to `previous`.
void ExportArchiveMetrics(const ArchiveStatus& status, const ArchiveStatus& previous,
                          Metrics& metrics);

}  // namespace seshat
