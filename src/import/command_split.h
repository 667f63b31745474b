// Redis takes commands of any length, and the target does not.
#pragma once

#include <functional>

#include "command_list.h"

namespace seshat {

// Passes on a long command whose elements are independent, such as RPUSH or MSET, as several with
// the same effect. Passes on any other as it is. A checkpoint counts the results, so the places of
// the cuts are part of its format.
void SplitCommand(const CommandWords& words, const std::function<void(const CommandWords&)>& take);

}  // namespace seshat
