// Following a running source, for --follow and for the cutover. All throw ImportFailure.
#pragma once

#include <functional>
#include <string_view>
#include <vector>

#include "checkpoint.h"
#include "import_run.h"
#include "source_primaries.h"
#include "source_state.h"

namespace seshat {

// Fails unless these are the primaries that the checkpoint has followed.
void RequireSlotsOf(const ImportCheckpoint& checkpoint,
                    const std::vector<SourcePrimary>& primaries);

// Fails if the stream that was followed is unknown to `primary`. `advice` is for a lost source.
void RequireStreamOf(const FollowedPrimary& followed, const SourcePrimary& primary,
                     const SourceState& state, std::string_view advice);

// Makes the run the owner of the checkpoint that it has loaded. False: that has changed since.
bool TryTakeOver(ImportRun& run);

// Applies nothing after the ends of `goal`. Asks `is_done` between transactions of the source.
// Pre: the run owns the checkpoint. Throws TakenOver.
void FollowUntil(ImportRun& run, const std::vector<SourcePrimary>& primaries,
                 const std::vector<SourceState>& goal, const std::function<bool()>& is_done);

}  // namespace seshat
