// Values of the table [redis]. The file takes the same units and spellings as the other settings,
// but CONFIG SET, which applies the table, takes only those of Redis.
#pragma once

#include <string>
#include <string_view>

#include "seshat/base/error.h"

namespace seshat {

// Whether this parameter of Redis changes what a node does. `name` is in lower case.
bool IsEffectiveRedisParameter(std::string_view name);

// `text` as CONFIG SET takes it; unchanged if the parameter is not a number, a switch or a level.
// Errors: kInvalidArgument with only what is allowed.
Result<std::string> ToConfigSetValue(std::string_view name, const std::string& text);

}  // namespace seshat
