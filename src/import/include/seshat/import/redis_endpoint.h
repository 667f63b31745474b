// RedisEndpoint: where a server of the Redis protocol is, and how to log in.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/base/host_port.h"

namespace seshat {

class TlsContext;

struct RedisEndpoint {
  HostPort address = {};
  std::string user = {};  // empty: the default user
  std::string password = {};
  bool uses_tls = false;
  std::shared_ptr<const TlsContext> tls = {};  // must be set if uses_tls
  // The certificate may also be for one of these, since a cluster gives its nodes as IP addresses:
  // the URL's host, and the host name that the node announces.
  std::set<std::string> tls_names = {};
  std::optional<std::uint64_t> database = {};  // the URL's path; no connection selects it

  // "host:port", for messages.
  std::string Name() const;
};

// redis[s]://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], or the same with valkey[s]. %HH stands for a
// special character; USER@ alone is a user.
// Errors: kInvalidArgument. The message does not repeat the URL, which may hold a password.
Result<RedisEndpoint> ParseRedisUrl(std::string_view url);

}  // namespace seshat
