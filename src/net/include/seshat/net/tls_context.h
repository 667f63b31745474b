// The certificates of a node or of an operator command. Source: docs/security.md#tls.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/base/tls_settings.h"

struct ssl_ctx_st;

namespace seshat {

// The content of the three files at one moment. Threads: immutable.
struct TlsCredentials {
  std::string certificate_pem;  // empty for a client without a certificate; so is the key
  std::string key_pem;
  std::string ca_pem;
  // For gRPC, which trusts an intermediate CA only if it is a TRUSTED CERTIFICATE: those whose
  // issuer is not in ca_pem. They must precede ca_pem.
  std::string trusted_intermediates_pem;
  std::shared_ptr<ssl_ctx_st> openssl;
  std::set<std::string> ca_fingerprints;  // the SHA-256 of each certificate in ca_pem

  // For a node only.
  UnixMillis expiry;     // the earliest of its certificate and the intermediate ones
  UnixMillis ca_expiry;  // of the CA that issued it
  std::set<std::string> chain_fingerprints;  // from its certificate up to that CA
  bool names_host = false;
  std::vector<std::string> warnings;
};

// The SHA-256 of each certificate in a PEM file. Errors: kInvalidArgument, which names `setting`.
Result<std::set<std::string>> ReadCertificateFingerprints(std::string_view setting,
                                                          std::string_view path);

struct TlsRefusal {
  std::string_view port;    // ListenerOptions::name
  std::string_view remote;  // "host:port"
  std::string_view why;     // one of a fixed set of texts
};

// Threads: thread-safe.
class TlsContext {
 public:
  using OnRefusal = std::function<void(const TlsRefusal&)>;

  // Reads the files and checks that other nodes would accept them now. `host` is what other nodes
  // dial. `on_refusal` is called on the listeners' threads.
  // Errors: kInvalidArgument, with the setting, the file and the reason.
  static Result<std::shared_ptr<TlsContext>> ForNode(TlsSettings settings, std::string host,
                                                     OnRefusal on_refusal = {});
  // The certificate and the key are optional. Errors: as ForNode.
  static Result<std::shared_ptr<TlsContext>> ForClient(TlsSettings settings);

  // Reads the files again, and returns whether they have changed. Open connections are not
  // affected. Errors: as ForNode; the previous credentials stay in use.
  Result<bool> Reload();

  std::shared_ptr<const TlsCredentials> credentials() const;
  const TlsSettings& settings() const { return settings_; }
  bool AcceptsPlainText() const { return settings_.mode != TlsMode::kRequire; }
  bool DialsWithTls() const { return settings_.mode != TlsMode::kAllow; }

  void Report(const TlsRefusal& refusal) const;

 private:
  TlsContext(TlsSettings settings, std::string host, OnRefusal on_refusal);

  const TlsSettings settings_;
  const std::string host_;  // empty: a client
  const OnRefusal on_refusal_;

  mutable Mutex mutex_;
  std::shared_ptr<const TlsCredentials> credentials_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
