#include "seshat/net/url.h"

#include <curl/curl.h>

#include <algorithm>
#include <cstddef>
#include <memory>

namespace seshat {
namespace {

using CurlText = std::unique_ptr<char, decltype(&curl_free)>;

}  // namespace

std::optional<Url> ParseUrl(std::string_view text) {
  const std::unique_ptr<CURLU, decltype(&curl_url_cleanup)> url(curl_url(), curl_url_cleanup);
  // libcurl would also take one slash or three.
  const std::string_view separator = text.substr(std::min(text.find(':'), text.size()), 4);
  if (!separator.starts_with("://") || separator == ":///" || text.contains('\0') ||
      curl_url_set(url.get(), CURLUPART_URL, std::string(text).c_str(),
                   CURLU_NON_SUPPORT_SCHEME | CURLU_PATH_AS_IS) != CURLUE_OK) {
    return std::nullopt;
  }
  const auto part = [&](CURLUPart name) {
    char* value = nullptr;
    const bool has_part = curl_url_get(url.get(), name, &value, 0) == CURLUE_OK;
    return std::string(has_part ? CurlText(value, curl_free).get() : "");
  };
  return Url{part(CURLUPART_SCHEME), part(CURLUPART_USER),    part(CURLUPART_PASSWORD),
             part(CURLUPART_HOST),   part(CURLUPART_PORT),    part(CURLUPART_PATH),
             part(CURLUPART_QUERY),  part(CURLUPART_FRAGMENT)};
}

// To libcurl, a size of 0 means a C string.
std::string PercentEncode(std::string_view bytes) {
  if (bytes.empty()) return "";
  return CurlText(curl_easy_escape(nullptr, bytes.data(), static_cast<int>(bytes.size())),
                  curl_free)
      .get();
}

std::string PercentDecode(std::string_view text) {
  if (text.empty()) return "";
  int size = 0;
  const CurlText bytes(
      curl_easy_unescape(nullptr, text.data(), static_cast<int>(text.size()), &size), curl_free);
  return {bytes.get(), static_cast<std::size_t>(size)};
}

}  // namespace seshat
