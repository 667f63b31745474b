// Tells from a source's INFO commandstats what --follow would stop at, or may have missed.
#pragma once

#include <vector>

#include "import_run.h"
#include "source_primaries.h"

namespace seshat {

// Gives a notice for each such command. Pre: the source is a server. Throws ImportFailure.
void WarnOfUnfollowableCommands(ImportRun& run);

// Redis does not replicate each XDELEX that changes a stream. Throws ImportFailure.
bool HasRunXdelex(const std::vector<SourcePrimary>& primaries);

}  // namespace seshat
