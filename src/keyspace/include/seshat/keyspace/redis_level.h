// The feature level from which commands behave as in Redis 7.4. Below it they behave as in 7.0.
#pragma once

#include "seshat/base/ids.h"

namespace seshat {

inline constexpr FeatureLevel kFeatureLevelRedis74 = kFeatureLevelBounded;

}  // namespace seshat
