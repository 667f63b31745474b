// Creates a certificate authority and certificates. Keys are ECDSA P-256, without a passphrase.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/time.h"

namespace seshat {

struct KeyPair {
  std::string certificate;  // PEM
  std::string key;          // PEM
  UnixMillis expiry = {};   // set by the functions below
};

struct CertificateRequest {
  std::string name;  // the common name; only its first 64 bytes are used
  // Host names and IP addresses. With any, the certificate is for a node. Without, it is for a
  // client, and the peer port refuses it.
  std::vector<std::string> hosts = {};
  UnixMillis valid_from = {};
  UnixMillis valid_until = {};
};

// An IP address, or a DNS name whose first label may be "*".
bool IsCertificateHost(std::string_view host);

Result<KeyPair> CreateCertificateAuthority(UnixMillis valid_from, UnixMillis valid_until);

// The certificate expires no later than `authority`. Pre: IsCertificateHost for each host.
// Errors: kInvalidArgument: `authority` is not a CA with its key, or has expired.
Result<KeyPair> IssueCertificate(const KeyPair& authority, const CertificateRequest& request);

}  // namespace seshat
