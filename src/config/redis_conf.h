// Reads a redis.conf as Redis does: quotes, escapes, any letter case in names, and `include`.
// It does not know what the other directives mean. Source: Redis 7.0, redis.conf and config.c.
#pragma once

#include <cstddef>
#include <filesystem>
#include <string>
#include <vector>

#include "seshat/base/error.h"

namespace seshat {

struct RedisDirective {
  std::string name = {};                    // in lower case
  std::vector<std::string> arguments = {};  // at least one
  std::string origin = {};                  // "redis.conf:12"
  std::string look_alike = {};              // what ExplainLookAlike says of the line
  std::size_t included_count = 0;           // of `include`: how many files it names
};

struct RedisConf {
  // In order, with those of an included file after its `include`.
  std::vector<RedisDirective> directives = {};
  // The last `dir`, to which relative paths refer; empty: none.
  std::filesystem::path directory = {};
};

// Errors: kIo; kInvalidArgument with the file and line. No message quotes a line.
Result<RedisConf> ReadRedisConf(const std::string& file);

}  // namespace seshat
