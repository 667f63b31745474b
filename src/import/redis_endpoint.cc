#include "seshat/import/redis_endpoint.h"

#include <fmt/format.h>

#include <optional>

#include "command_words.h"
#include "seshat/base/integer_text.h"
#include "seshat/net/url.h"

namespace seshat {
namespace {

std::unexpected<Error> InvalidUrl(std::string_view reason) {
  return MakeError(
      ErrorCode::kInvalidArgument,
      fmt::format(
          "invalid URL: {}; the form is redis[s]://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]",
          reason));
}

}  // namespace

std::string RedisEndpoint::Name() const {
  return address.host.contains(':') ? fmt::format("[{}]:{}", address.host, address.port)
                                    : fmt::format("{}:{}", address.host, address.port);
}

Result<RedisEndpoint> ParseRedisUrl(std::string_view text) {
  const std::optional<Url> url = ParseUrl(text);
  if (!url || !url->fragment.empty() || (url->path + url->query).contains('@')) {
    return InvalidUrl(text.contains('@') ? "check the host and the port, and in a password write "
                                           "@ / ? # % and blanks as %40 %2F %3F %23 %25 and %20"
                                         : "bad host or port");
  }
  if (!IsAnyOf(url->scheme, {"redis", "rediss", "valkey", "valkeys"})) {
    return InvalidUrl("unknown scheme");
  }
  if (!url->query.empty()) {
    return InvalidUrl(
        "remove the query (from '?' on), and give TLS files and passwords with flags");
  }
  RedisEndpoint endpoint{.uses_tls = IsAnyOf(url->scheme, {"rediss", "valkeys"})};
  endpoint.user = PercentDecode(url->user);
  endpoint.password = PercentDecode(url->password);
  if (url->path != "/") {
    const std::int64_t database = ParseInteger(url->path.substr(1)).value_or(-1);
    if (database < 0) return InvalidUrl("bad database number");
    endpoint.database = static_cast<std::uint64_t>(database);
  }
  endpoint.address = SplitHostPort(url->host + ":" + (url->port.empty() ? "6379" : url->port));
  if (endpoint.address.port == 0) return InvalidUrl("bad port");
  endpoint.tls_names = {endpoint.address.host};
  return endpoint;
}

}  // namespace seshat
