#include "s3_signature.h"

#include <absl/strings/str_replace.h>
#include <fmt/chrono.h>
#include <fmt/format.h>
#include <openssl/evp.h>

#include <cctype>

#include "seshat/base/byte_text.h"
#include "seshat/base/hmac.h"
#include "seshat/net/url.h"

namespace seshat {
namespace {

std::string Md5InBase64(std::string_view bytes) {
  unsigned char digest[EVP_MAX_MD_SIZE];
  std::size_t size = 0;
  // The property lets a system in FIPS mode compute this checksum, which protects no secret.
  EVP_Q_digest(nullptr, "MD5", "-fips", bytes.data(), bytes.size(), digest, &size);
  unsigned char text[2 * EVP_MAX_MD_SIZE];
  return {text, text + EVP_EncodeBlock(text, digest, static_cast<int>(size))};
}

}  // namespace

std::string EncodeUrlPath(std::string_view path) {
  return absl::StrReplaceAll(PercentEncode(path), {{"%2F", "/"}});
}

std::string EncodeUrlQuery(const std::map<std::string, std::string>& parameters) {
  std::string query;
  for (const auto& [name, value] : parameters) {
    query += fmt::format("{}{}={}", query.empty() ? "" : "&", name, PercentEncode(value));
  }
  return query;
}

std::vector<std::string> SignS3Request(const S3Request& request, const S3Credentials& credentials,
                                       std::string_view region, std::time_t now) {
  const std::string time = fmt::format("{:%Y%m%dT%H%M%SZ}", fmt::gmtime(now));
  const std::string body_hash = ToHex(Sha256(request.body));
  std::map<std::string, std::string> signed_headers = {
      {"host", request.host}, {"x-amz-content-sha256", body_hash}, {"x-amz-date", time}};
  // A bucket with Object Lock requires a checksum, and this is the one that every server knows.
  if (request.method == "PUT") signed_headers["content-md5"] = Md5InBase64(request.body);
  if (!credentials.session_token.empty()) {
    signed_headers["x-amz-security-token"] = credentials.session_token;
  }

  std::vector<std::string> headers;
  std::string names;
  std::string canonical = fmt::format("{}\n{}\n{}\n", request.method, request.path, request.query);
  for (const auto& [name, value] : signed_headers) {
    headers.push_back(fmt::format("{}: {}", name, value));
    canonical += fmt::format("{}:{}\n", name, value);
    names += (names.empty() ? "" : ";") + name;
  }
  canonical += fmt::format("\n{}\n{}", names, body_hash);

  const std::string_view parts[] = {std::string_view(time).substr(0, 8), region, "s3",
                                    "aws4_request"};
  const std::string scope = fmt::format("{}", fmt::join(parts, "/"));
  std::string key = "AWS4" + credentials.secret_key;
  for (const std::string_view part : parts) key = HmacSha256(key, part);
  const std::string signature = HmacSha256(
      key, fmt::format("AWS4-HMAC-SHA256\n{}\n{}\n{}", time, scope, ToHex(Sha256(canonical))));
  headers.push_back(fmt::format(
      "authorization: AWS4-HMAC-SHA256 Credential={}/{}, SignedHeaders={}, Signature={}",
      credentials.access_key, scope, names, ToHex(signature)));
  return headers;
}

}  // namespace seshat
