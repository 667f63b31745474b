// XREAD and XREADGROUP, as the queues of blocked clients see them.
#pragma once

#include <optional>
#include <string_view>

#include "seshat/resp/request.h"

namespace seshat {

// The arguments of XREAD or XREADGROUP that say what it waits for.
struct StreamWait {
  std::optional<std::string_view> group = {};
  Arguments keys = {};
  Arguments ids = {};
};
// Pre: the arguments are valid.
StreamWait ParseStreamWait(Arguments args, bool for_group);

}  // namespace seshat
