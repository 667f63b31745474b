// Slots as operators write them, and as a status report shows them: "0-99,120".
#pragma once

#include <string_view>

#include "seshat/base/error.h"
#include "seshat/base/slot_set.h"

namespace seshat {

// Errors: kInvalidArgument, with what is allowed.
Result<SlotSet> ParseSlots(std::string_view text);

}  // namespace seshat
