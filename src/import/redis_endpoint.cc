#include "seshat/import/redis_endpoint.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cstddef>
#include <optional>

#include "command_words.h"
#include "seshat/base/integer_text.h"

namespace seshat {
namespace {

std::optional<std::string> PercentDecoded(std::string_view text) {
  std::string decoded;
  for (std::size_t i = 0; i < text.size(); ++i) {
    auto byte = static_cast<unsigned char>(text[i]);
    if (byte == '%') {
      const char* const digits = text.data() + i + 1;
      if (text.size() - i < 3 || std::from_chars(digits, digits + 2, byte, 16).ptr != digits + 2) {
        return std::nullopt;
      }
      i += 2;
    }
    decoded.push_back(static_cast<char>(byte));
  }
  return decoded;
}

bool IsHostCharacter(char c) {
  return std::isalnum(static_cast<unsigned char>(c)) != 0 || std::string_view(".-_:").contains(c);
}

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

bool IsUrl(std::string_view text) {
  return text.contains("://");
}

Result<RedisEndpoint> ParseRedisUrl(std::string_view url) {
  const std::string_view scheme = url.substr(0, url.find("://"));
  if (scheme == url || !IsAnyOf(scheme, {"redis", "rediss", "valkey", "valkeys"})) {
    return InvalidUrl("unknown scheme");
  }
  RedisEndpoint endpoint{.uses_tls = IsAnyOf(scheme, {"rediss", "valkeys"})};
  url.remove_prefix(scheme.size() + 3);

  if (const std::size_t at = url.rfind('@'); at != std::string_view::npos) {
    const std::size_t colon = std::min(url.find(':'), at);
    const std::optional<std::string> user = PercentDecoded(url.substr(0, colon));
    const std::optional<std::string> password =
        PercentDecoded(url.substr(0, at).substr(std::min(colon + 1, at)));
    if (!user || !password) return InvalidUrl("write % as %25");
    endpoint.user = *user;
    endpoint.password = *password;
    url.remove_prefix(at + 1);
  }
  if (url.contains('?')) {
    return InvalidUrl(
        "remove the query (from '?' on), and give TLS files and passwords with flags");
  }
  if (const std::size_t slash = url.find('/'); slash != std::string_view::npos) {
    if (slash + 1 < url.size()) {
      const std::int64_t database = ParseInteger(url.substr(slash + 1)).value_or(-1);
      if (database < 0) return InvalidUrl("bad database number");
      endpoint.database = static_cast<std::uint64_t>(database);
    }
    url = url.substr(0, slash);
  }
  const bool has_port = url.contains(':') && !url.ends_with(']');
  const std::string address = has_port ? std::string(url) : std::string(url) + ":6379";
  endpoint.address = SplitHostPort(address);
  const std::int64_t port = ParseInteger(address.substr(address.rfind(':') + 1)).value_or(0);
  if (port < 1 || port > 65535) return InvalidUrl("bad port");
  const std::string& host = endpoint.address.host;
  if (host.empty() || !std::ranges::all_of(host, IsHostCharacter) ||
      host.contains(':') != url.starts_with('[')) {
    return InvalidUrl("bad host");
  }
  endpoint.tls_names = {host};
  return endpoint;
}

}  // namespace seshat
