// A cutover removes the checkpoint, but so does FLUSHALL. To let a follower tell them apart,
// however late it looks, the cutover leaves a receipt that is not a key: a cached script of one
// comment. Both functions throw ImportFailure.
#pragma once

#include <cstdint>
#include <string>

#include "import_run.h"

namespace seshat {

// `follower`: the owner of the checkpoint that the cutover has just taken.
void LeaveCutoverReceipt(ImportRun& run, std::uint64_t follower);

// The summary for a follower that has lost its checkpoint. Fails unless another run has taken it.
std::string ExplainLostCheckpoint(ImportRun& run);

}  // namespace seshat
