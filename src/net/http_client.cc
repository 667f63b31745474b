#include "seshat/net/http_client.h"

#include <curl/curl.h>
#include <openssl/ssl.h>

#include <optional>

namespace seshat {
namespace {

constexpr long kConnectSecondsMax = 10;
// A large object may take any time, but a transfer that stalls is given up.
constexpr long kStallSeconds = 15;
constexpr long kStallBytesPerSecond = 1024;
constexpr int kCancelCheckMs = 50;

CURLcode TrustSystemCas(CURL* /*easy*/, void* context, void* /*argument*/) {
  const int loaded = SSL_CTX_set_default_verify_paths(static_cast<SSL_CTX*>(context));
  return loaded == 1 ? CURLE_OK : CURLE_SSL_CACERT_BADFILE;
}

// One request, attached to a multi handle for its lifetime. Threads: owned by its caller.
class CurlTransfer {
 public:
  CurlTransfer(CURLM* multi, const HttpCall& call, const TlsSettings& tls)
      : multi_(multi), reply_bytes_max_(call.reply_bytes_max) {
    for (const std::string& line : call.headers) {
      headers_ = curl_slist_append(headers_, line.c_str());
    }
    Set(CURLOPT_URL, call.url.c_str());
    Set(CURLOPT_CUSTOMREQUEST, call.method.c_str());
    Set(CURLOPT_HTTPHEADER, headers_);
    Set(CURLOPT_USERAGENT, "seshat");
    Set(CURLOPT_PROTOCOLS_STR, "http,https");
    Set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
    Set(CURLOPT_NOSIGNAL, 1L);
    Set(CURLOPT_QUICK_EXIT, 1L);  // do not wait for a hung DNS lookup
    Set(CURLOPT_CONNECTTIMEOUT, kConnectSecondsMax);
    Set(CURLOPT_TIMEOUT_MS, static_cast<long>(call.timeout.count()));
    Set(CURLOPT_LOW_SPEED_TIME, kStallSeconds);
    Set(CURLOPT_LOW_SPEED_LIMIT, kStallBytesPerSecond);
    Set(CURLOPT_BUFFERSIZE, 256L << 10);
    Set(CURLOPT_ERRORBUFFER, problem_);
    Set(CURLOPT_WRITEFUNCTION, &CurlTransfer::Receive);
    Set(CURLOPT_WRITEDATA, this);
    // libcurl's built-in locations of CAs are those of the distribution that built it.
    Set(CURLOPT_CAPATH, nullptr);
    Set(CURLOPT_CAINFO, tls.ca_cert_file.empty() ? nullptr : tls.ca_cert_file.c_str());
    if (tls.ca_cert_file.empty()) Set(CURLOPT_SSL_CTX_FUNCTION, &TrustSystemCas);
    if (!tls.cert_file.empty()) {
      Set(CURLOPT_SSLCERT, tls.cert_file.c_str());
      Set(CURLOPT_SSLKEY, tls.key_file.c_str());
    }
    if (call.method == "HEAD") Set(CURLOPT_NOBODY, 1L);
    if (call.is_direct) Set(CURLOPT_NOPROXY, "*");
    if (call.method == "PUT" || call.method == "POST") {
      Set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(call.body.size()));
      Set(CURLOPT_POSTFIELDS, call.body.empty() ? "" : call.body.data());
    }
    curl_multi_add_handle(multi_, easy_);
  }
  ~CurlTransfer() {
    curl_multi_remove_handle(multi_, easy_);
    curl_easy_cleanup(easy_);
    curl_slist_free_all(headers_);
  }
  CurlTransfer(const CurlTransfer&) = delete;
  CurlTransfer& operator=(const CurlTransfer&) = delete;

  // Waits briefly. Empty while the transfer is running.
  std::optional<Result<HttpCallReply>> Advance() {
    int count = 0;
    if (curl_multi_perform(multi_, &count) == CURLM_OK && count > 0) {
      curl_multi_poll(multi_, nullptr, 0, kCancelCheckMs, nullptr);
      return std::nullopt;
    }
    const CURLMsg* const end = curl_multi_info_read(multi_, &count);
    return Finish(end == nullptr ? CURLE_FAILED_INIT : end->data.result);
  }

 private:
  template <typename Value>
  void Set(CURLoption option, Value value) {
    curl_easy_setopt(easy_, option, value);
  }

  static std::size_t Receive(char* bytes, std::size_t /*one*/, std::size_t count, void* transfer) {
    auto& self = *static_cast<CurlTransfer*>(transfer);
    if (self.reply_.body.size() + count > self.reply_bytes_max_) return 0;
    self.reply_.body.append(bytes, count);
    return count;
  }

  Result<HttpCallReply> Finish(CURLcode code) {
    const char* const problem = problem_[0] != 0 ? problem_ : curl_easy_strerror(code);
    if (code == CURLE_WRITE_ERROR) return MakeError(ErrorCode::kIo, "the reply is too long");
    if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE) {
      return MakeError(ErrorCode::kPermissionDenied, problem);
    }
    if (code != CURLE_OK) return MakeError(ErrorCode::kUnavailable, problem);
    curl_easy_getinfo(easy_, CURLINFO_RESPONSE_CODE, &reply_.status);
    const auto has_header = [this](const char* name) {
      curl_header* header = nullptr;
      return curl_easy_header(easy_, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK;
    };
    reply_.has_etag = has_header("ETag");
    reply_.has_archive_status = has_header("x-amz-archive-status");
    return std::move(reply_);
  }

  CURLM* const multi_;
  const std::size_t reply_bytes_max_;
  CURL* const easy_ = curl_easy_init();
  curl_slist* headers_ = nullptr;
  char problem_[CURL_ERROR_SIZE] = {};
  HttpCallReply reply_;
};

}  // namespace

HttpClient::HttpClient(TlsSettings tls) : tls_(std::move(tls)) {
  [[maybe_unused]] static const CURLcode initialized = curl_global_init(CURL_GLOBAL_DEFAULT);
}

Result<HttpCallReply> HttpClient::Send(const HttpCall& call) {
  MultiHandle multi = TakeHandle();
  std::optional<Result<HttpCallReply>> reply;
  {
    CurlTransfer transfer(multi.get(), call, tls_);
    while (!reply && !IsCanceled()) reply = transfer.Advance();
  }
  if (!reply) return MakeError(ErrorCode::kCancelled, "canceled");
  // After a failure, the next request resolves the name again and opens a new connection.
  const MutexLock lock(mutex_);
  if (*reply && (*reply)->status < 500) idle_.push_back(std::move(multi));
  return *std::move(reply);
}

void HttpClient::Pause(Duration length) {
  const MutexLock lock(mutex_);
  if (!is_canceled_) canceled_.WaitFor(mutex_, length);
}

void HttpClient::Cancel() {
  const MutexLock lock(mutex_);
  is_canceled_ = true;
  canceled_.NotifyAll();
}

HttpClient::MultiHandle HttpClient::TakeHandle() {
  const MutexLock lock(mutex_);
  if (idle_.empty()) return {curl_multi_init(), curl_multi_cleanup};
  MultiHandle multi = std::move(idle_.back());
  idle_.pop_back();
  return multi;
}

bool HttpClient::IsCanceled() {
  const MutexLock lock(mutex_);
  return is_canceled_;
}

}  // namespace seshat
