#include "s3_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <map>
#include <pugixml.hpp>
#include <string>
#include <string_view>
#include <utility>

#include "object_names.h"
#include "s3_credentials.h"
#include "s3_errors.h"
#include "s3_signature.h"
#include "seshat/base/hmac.h"
#include "seshat/base/try.h"
#include "seshat/net/http_client.h"

namespace seshat {
namespace {

// Except while the server asks for fewer requests.
constexpr int kS3AttemptsMax = 5;
constexpr Duration kFirstBackoff = std::chrono::milliseconds(100);
// No further attempt begins after this long.
constexpr std::chrono::seconds kS3RetryTimeMax{30};

// Doubles with each of the first attempts. The jitter keeps nodes from retrying in step.
Duration BackoffAfter(int attempt) {
  const Duration least = kFirstBackoff * (1 << (std::min(attempt, kS3AttemptsMax) - 1));
  return least + least * static_cast<unsigned char>(UnpredictableBytes(1)[0]) / 256;
}

// Intelligent-Tiering archives an object only if it is this large, and has not been read this long.
constexpr std::uint64_t kTieredBytesMin = 128 << 10;
constexpr std::time_t kUnreadSecondsMin = std::time_t{90} * 24 * 60 * 60;

bool MayBeInArchiveTier(const pugi::xml_node& entry) {
  std::tm modified = {};
  return std::string_view(entry.child_value("StorageClass")) == "INTELLIGENT_TIERING" &&
         entry.child("Size").text().as_ullong() >= kTieredBytesMin &&
         strptime(entry.child_value("LastModified"), "%Y-%m-%dT%H:%M:%S", &modified) != nullptr &&
         std::time(nullptr) - timegm(&modified) >= kUnreadSecondsMin;
}

// Threads: thread-safe.
class S3Store final : public ObjectStore {
 public:
  explicit S3Store(S3Options options)
      : options_(std::move(options)),
        http_({.ca_cert_file = options_.ca_cert_file}),
        credentials_(options_.credentials, http_) {}

  Status Put(std::string_view name, std::string_view content) override {
    SESHAT_TRY(SendFor(name, "PUT", content));
    return {};
  }
  Result<std::string> Get(std::string_view name) override {
    SESHAT_TRY_ASSIGN(HttpCallReply reply, SendFor(name, "GET", ""));
    return std::move(reply.body);
  }
  Result<ObjectPage> List(std::string_view prefix, std::string_view after) override;
  Status Delete(std::string_view name) override {
    const Result<HttpCallReply> reply = SendFor(name, "DELETE", "");
    if (reply || reply.error().code() == ErrorCode::kNotFound) return {};
    return std::unexpected(reply.error());
  }
  void Cancel() override { http_.Cancel(); }
  std::string Location() const override {
    std::string url = UrlOf("");
    url.pop_back();
    return url;
  }

 private:
  std::string KeyOf(std::string_view name) const { return options_.url.prefix + std::string(name); }
  std::string UrlOf(std::string_view name) const {
    return fmt::format("s3://{}/{}", options_.url.bucket, KeyOf(name));
  }

  Result<bool> IsOffline(std::string_view name, const pugi::xml_node& entry);
  Result<HttpCallReply> SendFor(std::string_view name, const char* method, std::string_view body);
  Result<HttpCallReply> SendWithRetries(std::string_view name, const S3Request& request);
  Result<HttpCallReply> SendOnce(const S3Request& request);

  const S3Options options_;
  HttpClient http_;
  S3CredentialProvider credentials_;
};

Result<ObjectPage> S3Store::List(std::string_view prefix, std::string_view after) {
  std::map<std::string, std::string> query = {{"list-type", "2"}, {"prefix", KeyOf(prefix)}};
  if (!after.empty() && after >= prefix) query["start-after"] = KeyOf(after);
  S3Request request{.method = "GET",
                    .host = options_.host,
                    .path = options_.bucket_path.empty() ? "/" : options_.bucket_path};
  const auto invalid = [&] {
    return MakeError(ErrorCode::kFailedPrecondition,
                     UrlOf(prefix) + ": the reply is not a valid S3 listing; check the endpoint");
  };
  ObjectPage page;
  // S3 may return an empty page before the end, and a page may hold only foreign names.
  while (true) {
    request.query = EncodeUrlQuery(query);
    SESHAT_TRY_ASSIGN(const HttpCallReply reply, SendWithRetries(prefix, request));
    pugi::xml_document document;
    if (!document.load_buffer(reply.body.data(), reply.body.size())) return invalid();
    const pugi::xml_node listing = document.child("ListBucketResult");
    if (listing.child("IsTruncated").empty()) return invalid();
    for (const pugi::xml_node entry : listing.children("Contents")) {
      const std::string_view key = entry.child_value("Key");
      if (!key.starts_with(query["prefix"])) continue;
      const std::string_view name = key.substr(options_.url.prefix.size());
      if (!IsObjectName(name) || name <= after) continue;
      SESHAT_TRY_ASSIGN(const bool is_offline, IsOffline(name, entry));
      page.objects.push_back({.name = std::string(name),
                              .stored_bytes = entry.child("Size").text().as_ullong(),
                              .is_offline = is_offline});
    }
    page.has_more = listing.child("IsTruncated").text().as_bool();
    if (!page.has_more || !page.objects.empty()) break;
    const std::string token = listing.child_value("NextContinuationToken");
    if (token.empty() || std::exchange(query["continuation-token"], token) == token) {
      return invalid();
    }
  }
  std::ranges::sort(page.objects, {}, &ListedObject::name);
  return page;
}

// A listing does not show the tier. HEAD does, and does not move the object to a costlier one.
Result<bool> S3Store::IsOffline(std::string_view name, const pugi::xml_node& entry) {
  const std::string_view storage_class = entry.child_value("StorageClass");
  if (storage_class == "GLACIER" || storage_class == "DEEP_ARCHIVE") return true;
  if (!MayBeInArchiveTier(entry)) return false;
  const Result<HttpCallReply> reply = SendFor(name, "HEAD", "");
  // Without a body, the reply for an object that was deleted meanwhile is like any other refusal.
  if (!reply && reply.error().code() == ErrorCode::kUnavailable) {
    return std::unexpected(reply.error());
  }
  return !reply || reply->has_archive_status;
}

Result<HttpCallReply> S3Store::SendFor(std::string_view name, const char* method,
                                       std::string_view body) {
  SESHAT_TRY(CheckObjectName(name));
  return SendWithRetries(name, {.method = method,
                                .host = options_.host,
                                .path = options_.bucket_path + "/" + EncodeUrlPath(KeyOf(name)),
                                .body = body});
}

Result<HttpCallReply> S3Store::SendWithRetries(std::string_view name, const S3Request& request) {
  const auto deadline = std::chrono::steady_clock::now() + kS3RetryTimeMax;
  for (int attempt = 1;; ++attempt) {
    Result<HttpCallReply> reply = SendOnce(request);
    // A web server at a wrong endpoint may answer 200 to everything, and store nothing.
    if (reply && reply->status / 100 == 2 && (request.method != "PUT" || reply->has_etag)) {
      return reply;
    }
    Error error = reply ? ErrorOfS3Reply(*reply) : reply.error();
    const ErrorCode code = error.code();
    // Temporary credentials can be revoked, or expire early by our clock.
    if (code == ErrorCode::kPermissionDenied && attempt == 1 && credentials_.Forget()) continue;
    const bool is_throttled = reply && (reply->status == 503 || reply->status == 429);
    const bool is_late = attempt > 1 && std::chrono::steady_clock::now() > deadline;
    if (code != ErrorCode::kUnavailable || is_late ||
        (attempt >= kS3AttemptsMax && !is_throttled)) {
      return std::unexpected(std::move(error).WithContext(UrlOf(name)));
    }
    http_.Pause(BackoffAfter(attempt));
  }
}

Result<HttpCallReply> S3Store::SendOnce(const S3Request& request) {
  const std::time_t now = std::time(nullptr);
  SESHAT_TRY_ASSIGN(const S3Credentials credentials, credentials_.Get(now));
  HttpCall call{.method = request.method,
                .url = options_.scheme + request.host + request.path,
                .headers = SignS3Request(request, credentials, options_.region, now),
                .body = request.body};
  if (request.method == "PUT") call.headers.emplace_back("content-type: application/octet-stream");
  if (!request.query.empty()) call.url += "?" + request.query;
  if (request.method == "GET" && request.query.empty()) call.reply_bytes_max = kStoredBytesMax;
  return SendToS3(http_, call);
}

}  // namespace

std::shared_ptr<ObjectStore> MakeS3Store(S3Options options) {
  return std::make_shared<S3Store>(std::move(options));
}

}  // namespace seshat
