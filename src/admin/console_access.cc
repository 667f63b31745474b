#include "console_access.h"

#include <absl/strings/escaping.h>
#include <arpa/inet.h>
#include <netinet/in.h>

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "seshat/base/ascii_case.h"
#include "seshat/base/host_port.h"
#include "seshat/net/url.h"

namespace seshat {
namespace {

// With DNS rebinding, a foreign page reaches loopback as its own origin, but under its own name.
bool NamesLoopback(const std::string& authority) {
  const std::string host =
      SplitHostPort(authority.ends_with(']') ? authority + ":" : authority).host;
  in_addr address = {};
  return EqualsIgnoringCase(host, "localhost") || host == "::1" ||
         (host.starts_with("127.") && inet_pton(AF_INET, host.c_str(), &address) == 1);
}

// The user is percent-encoded, because an ACL user's name may contain a colon.
std::optional<ConsoleLogin> ParseBasicLogin(std::string_view header) {
  constexpr std::string_view kScheme = "Basic ";
  if (!EqualsIgnoringCase(header.substr(0, kScheme.size()), kScheme)) return std::nullopt;
  std::string pair;
  if (!absl::Base64Unescape(std::string(header.substr(kScheme.size())), &pair)) return std::nullopt;
  const std::size_t colon = pair.find(':');
  if (colon == std::string::npos) return std::nullopt;
  return ConsoleLogin{PercentDecode(pair.substr(0, colon)), pair.substr(colon + 1)};
}

}  // namespace

Result<ConsoleCaller> IdentifyCaller(const HttpRequest& request) {
  // A page of another origin can add a header only after a CORS preflight, which is never granted.
  if (!request.Header("X-Seshat")) {
    return MakeError(ErrorCode::kFailedPrecondition, "the header \"X-Seshat: 1\" is required");
  }
  if (request.Header("Sec-Fetch-Site").value_or("same-origin") != "same-origin") {
    return MakeError(ErrorCode::kFailedPrecondition, "requests from other sites are not allowed");
  }
  const bool is_proxied = request.Header("Forwarded") || request.Header("X-Forwarded-For") ||
                          request.Header("X-Real-IP") || request.Header("Via");
  ConsoleCaller caller{.address = request.client_address,
                       .is_local = request.is_loopback && !is_proxied &&
                                   NamesLoopback(request.Header("Host").value_or(""))};
  if (const std::optional<std::string> header = request.Header("Authorization")) {
    caller.login = ParseBasicLogin(*header);
    if (!caller.login) {
      return MakeError(ErrorCode::kInvalidArgument, "Authorization: allowed: HTTP Basic");
    }
  }
  return caller;
}

}  // namespace seshat
