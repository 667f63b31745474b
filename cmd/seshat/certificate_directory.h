// A directory with a CA and the certificates that it has issued: NAME.crt and NAME.key.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/time.h"
#include "seshat/net/certificates.h"

namespace seshat {

struct IssuedCertificate {
  std::filesystem::path cert_file;
  std::filesystem::path key_file;
  UnixMillis expiry;
  bool was_replaced = false;
};

// Threads: owned by its caller.
class CertificateDirectory {
 public:
  // The longest that Apple's systems accept.
  static constexpr std::int64_t kDefaultDays = 825;

  // Creates the directory and the CA if they do not exist. A CA is never replaced.
  // Errors: kIo; kFailedPrecondition: only one of ca.crt and ca.key exists.
  static Result<CertificateDirectory> Open(std::filesystem::path path);

  // `hosts` as in CertificateRequest. Errors: kIo; those of IssueCertificate.
  Result<IssuedCertificate> Issue(const std::string& name, std::vector<std::string> hosts,
                                  std::int64_t days) const;

  std::filesystem::path ca_cert_file() const { return path_ / "ca.crt"; }
  std::filesystem::path ca_key_file() const { return path_ / "ca.key"; }
  bool is_ca_new() const { return is_ca_new_; }

 private:
  std::filesystem::path path_;
  KeyPair authority_;
  bool is_ca_new_ = false;
};

}  // namespace seshat
