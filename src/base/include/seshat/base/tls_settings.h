// What an operator says about TLS. Source: docs/security.md.
#pragma once

#include <string>

namespace seshat {

// The steps by which a running cluster turns TLS on.
enum class TlsMode {
  kAllow,    // accepts TLS and plain text, dials with plain text
  kPrefer,   // accepts both, dials with TLS
  kRequire,  // TLS only
};

// Whether a client must present a certificate.
enum class TlsClientAuth { kNo, kOptional, kYes };

// The files are PEM.
struct TlsSettings {
  std::string cert_file = {};  // may be followed by intermediate certificates
  std::string key_file = {};
  std::string ca_cert_file = {};
  TlsClientAuth auth_clients = TlsClientAuth::kYes;
  TlsMode mode = TlsMode::kRequire;

  bool IsOn() const { return !ca_cert_file.empty(); }

  bool operator==(const TlsSettings&) const = default;
};

}  // namespace seshat
