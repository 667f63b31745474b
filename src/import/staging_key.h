// The temporary name of a value that takes several transactions to write.
#pragma once

#include <string>
#include <string_view>

namespace seshat {

// Removes what an interrupted run leaves. Each transaction renews it.
inline constexpr std::string_view kStagingTtlSeconds = "600";

// Unique to this process, and in the slot of `key`, where a RENAME moves only the root.
std::string StagingKey(std::string_view prefix, std::string_view key);

}  // namespace seshat
