// CONFIG REWRITE: what CONFIG SET has changed goes into the table [redis] of the node's
// configuration file, but for `loglevel`, which is log.level there. Everything else in the file
// stays as it is, with its comments and its order.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "seshat/base/error.h"

namespace seshat {

using RedisParameters = std::map<std::string, std::string>;  // by name, as CONFIG SET takes them

// The text of a configuration file with these values in it.
// Errors: kInvalidArgument when it is no TOML, or has the table in a way that leaves no room.
Result<std::string> WithRedisParameters(const std::string& text, const RedisParameters& changed);

// Durability: synced at return; a crash leaves the old file or the new one.
// Errors:     as above; kIo, and the file is as it was.
Status RewriteConfigFile(const std::string& file, const RedisParameters& changed);

}  // namespace seshat
