// Tells from a source's INFO what --follow would stop at.
#pragma once

#include "import_run.h"

namespace seshat {

// Gives a notice for each such command. Pre: the source is a server. Throws ImportFailure.
void WarnOfUnfollowableCommands(ImportRun& run);

}  // namespace seshat
