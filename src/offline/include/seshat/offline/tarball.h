// A .tar.gz of a few small files, built in memory.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "seshat/base/error.h"

namespace seshat {

// `files`: contents by path. They are readable by their owner only.
// Errors: kIo.
Result<std::string> MakeTarball(const std::map<std::string, std::string>& files,
                                std::int64_t modified_unix_seconds);

}  // namespace seshat
