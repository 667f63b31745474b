// Following a running source, for --follow and for the cutover. All throw ImportFailure.
#pragma once

#include <functional>
#include <vector>

#include "checkpoint.h"
#include "import_run.h"
#include "source_primaries.h"

namespace seshat {

// Fails unless these are the primaries that the checkpoint has followed.
void RequireSlotsOf(const ImportCheckpoint& checkpoint,
                    const std::vector<SourcePrimary>& primaries);

// Makes the run the owner of the checkpoint that it has loaded. False: that has changed since.
bool TryTakeOver(ImportRun& run);

// Asks `is_done` between transactions of the source. Pre: the run owns the checkpoint. Throws
// TakenOver.
void FollowUntil(ImportRun& run, const std::vector<SourcePrimary>& primaries,
                 const std::function<bool()>& is_done);

}  // namespace seshat
