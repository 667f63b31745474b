// URLs and percent-encoding, through libcurl. Source: RFC 3986.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace seshat {

// The parts as they are written, without their separators. A missing one is empty.
struct Url {
  std::string scheme = {};  // in lower case
  std::string user = {};
  std::string password = {};
  std::string host = {};  // an IPv6 address keeps its brackets
  std::string port = {};
  std::string path = {};  // at least "/"
  std::string query = {};
  std::string fragment = {};

  bool IsHttp() const { return scheme == "http" || scheme == "https"; }
  bool HasLogin() const { return !user.empty() || !password.empty(); }
};

// Reads SCHEME://HOST..., with any scheme. None: the text is malformed.
std::optional<Url> ParseUrl(std::string_view text);

// Replaces all bytes but letters, digits and -._~ by %XX.
std::string PercentEncode(std::string_view bytes);
// Replaces %XX. An incomplete escape stays as it is.
std::string PercentDecode(std::string_view text);

}  // namespace seshat
