// The form in which a shard stores a reply until the client's node has confirmed it.
// Source: docs/formats.md#rows-of-a-shard.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "seshat/base/ids.h"
#include "seshat/resp/reply.h"

namespace seshat {

inline constexpr std::size_t kKeptBytesMaxBeforeLevel5 = 4 << 10;

// Below kFeatureLevelKeptReplies, a reply over kKeptBytesMaxBeforeLevel5 gives an empty string.
std::string EncodeKept(const Reply& reply, FeatureLevel level);
// Throws StoreFailure.
Reply DecodeKept(std::string_view encoded);

}  // namespace seshat
