// Owning pointers to OpenSSL's objects, and the conversions that several files need.
#pragma once

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <cstdint>
#include <ctime>
#include <memory>
#include <string>
#include <string_view>

#include "seshat/base/check.h"
#include "seshat/base/time.h"

namespace seshat {

template <auto Free>
struct FreeWith {
  void operator()(auto* object) const { Free(object); }
};

using BioHandle = std::unique_ptr<BIO, FreeWith<BIO_free>>;
using KeyHandle = std::unique_ptr<EVP_PKEY, FreeWith<EVP_PKEY_free>>;
using CertificateHandle = std::unique_ptr<X509, FreeWith<X509_free>>;

// Lifetime: `text` outlives the result.
inline BioHandle ReaderOf(std::string_view text) {
  return BioHandle(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

// Null if there is no key, or it has a passphrase. OpenSSL's default would ask on the terminal.
inline KeyHandle ParsePrivateKey(std::string_view pem) {
  const auto no_passphrase = [](char*, int, int, void*) { return -1; };
  return KeyHandle(PEM_read_bio_PrivateKey(ReaderOf(pem).get(), nullptr, no_passphrase, nullptr));
}

inline UnixMillis ExpiryOf(const X509& certificate) {
  std::tm parts{};
  ASN1_TIME_to_tm(X509_get0_notAfter(&certificate), &parts);
  return {::timegm(&parts) * 1000};
}

// Without alternative names, the common name counts as a host name.
inline bool NamesHost(X509& certificate, const std::string& host) {
  return X509_check_ip_asc(&certificate, host.c_str(), 0) == 1 ||
         X509_check_host(&certificate, host.data(), host.size(), 0, nullptr) == 1;
}

inline std::uint64_t RandomNumber() {
  std::uint64_t number = 0;
  SESHAT_CHECK(RAND_bytes(reinterpret_cast<unsigned char*>(&number), sizeof number) == 1);
  return number;
}

// The reason for this thread's last failure. Empties the thread's queue of errors.
inline std::string TakeOpenSslError() {
  const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return reason == nullptr ? "unknown error" : reason;
}

}  // namespace seshat
