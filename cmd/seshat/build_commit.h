// The commit that this binary was built from. cmake/BuildCommit.cmake generates the definition.
#pragma once

namespace seshat {

// "e162202", with "-dirty" if tracked files were changed; "unknown" if the sources do not say.
const char* BuildCommit();

}  // namespace seshat
