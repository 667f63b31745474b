// AWS Signature Version 4 for S3. libcurl 7.88 has its own, which signs some requests wrongly.
#pragma once

#include <ctime>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace seshat {

struct S3Credentials {
  std::string access_key = {};
  std::string secret_key = {};
  std::string session_token = {};  // empty: none

  bool operator==(const S3Credentials&) const = default;
};

struct S3Request {
  std::string method = {};
  std::string host = {};   // with the port, if the URL has one
  std::string path = {};   // from EncodeUrlPath
  std::string query = {};  // from EncodeUrlQuery
  std::string_view body = {};
};

std::string EncodeUrlPath(std::string_view path);
std::string EncodeUrlQuery(const std::map<std::string, std::string>& parameters);

// The headers to send, as "name: value". The last is the authorization.
std::vector<std::string> SignS3Request(const S3Request& request, const S3Credentials& credentials,
                                       std::string_view region, std::time_t now);

}  // namespace seshat
