// Converts a redis.conf into Seshat's configuration file, and says what was left out.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "seshat/base/error.h"

namespace seshat {

struct RedisImport {
  std::string toml = {};
  // requirepass, for the caller to write into the password file; empty: none. No other member and
  // no error has a password in it.
  std::string password = {};
  // Differences that the operator must act on or know of, each with its file and line.
  std::vector<std::string> advice = {};
  // The names of the other directives that were not imported, by reason.
  std::map<std::string, std::vector<std::string>> left_out = {};
};

// Writes nothing. If there is a password, the TOML names `password_file` for it.
// Errors: kIo; kInvalidArgument with the file and line, for a line or value that cannot be used.
Result<RedisImport> ImportRedisConf(const std::string& file, const std::string& password_file);

}  // namespace seshat
