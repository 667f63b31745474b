// The limits that decide what applying a command gives. They come from the replicated settings,
// never from one node's configuration: all replicas must agree.
#pragma once

#include <cstdint>

#include "seshat/base/size_limits.h"

namespace seshat {

struct ReplicatedLimits {
  std::uint64_t key_bytes_max = kDefaultKeyBytesMax;
  std::uint64_t value_bytes_max = kDefaultValueBytesMax;
};

}  // namespace seshat
