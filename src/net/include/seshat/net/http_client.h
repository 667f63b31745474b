// Blocking HTTP requests through libcurl, with reused connections, timeouts and cancellation.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <chrono>
#include "seshat/base/error.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/base/tls_settings.h"

namespace seshat {

struct HttpCall {
  std::string method = {};
  std::string url = {};
  std::vector<std::string> headers = {};  // "name: value"
  std::string_view body = {};             // of PUT and POST
  std::size_t reply_bytes_max = 16 << 20;
  bool is_direct = false;                // it does not use the proxy that the environment names
  std::chrono::milliseconds timeout{0};  // 0: only a transfer that stalls is given up
};

struct HttpCallReply {
  long status = 0;
  bool has_etag = false;
  bool has_archive_status = false;  // the header x-amz-archive-status
  std::string body = {};
};

// It follows no redirects. Threads: thread-safe.
class HttpClient {
 public:
  // Uses the three files of `tls`. Without a CA file, it trusts OpenSSL's default CAs, which
  // SSL_CERT_FILE and SSL_CERT_DIR override.
  explicit HttpClient(TlsSettings tls = {});

  // Errors: kUnavailable: no complete reply; kPermissionDenied: the server's certificate is not
  //         trusted; kIo: the reply is too long; kCancelled.
  Result<HttpCallReply> Send(const HttpCall& call);
  // Returns early once canceled.
  void Pause(Duration length);
  void Cancel();

 private:
  using MultiHandle = std::shared_ptr<void>;  // keeps its connections open

  MultiHandle TakeHandle();
  bool IsCanceled();

  const TlsSettings tls_;
  Mutex mutex_;
  CondVar canceled_;
  bool is_canceled_ SESHAT_GUARDED_BY(mutex_) = false;
  std::vector<MultiHandle> idle_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
