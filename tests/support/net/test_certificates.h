// A CA and its certificates in a temporary directory, for tests.
#pragma once

#include <gtest/gtest.h>
#include <stdlib.h>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "seshat/net/certificates.h"
#include "seshat/net/tls_context.h"

namespace seshat {

class TestAuthority {
 public:
  TestAuthority() : authority_(CreateCertificateAuthority(InDays(-10), InDays(100)).value()) {
    path_ = testing::TempDir() + "/seshat-certs-XXXXXX";
    EXPECT_NE(::mkdtemp(path_.data()), nullptr);
    Write(path_ + "/ca.crt", authority_.certificate);
  }
  ~TestAuthority() { std::filesystem::remove_all(path_); }
  TestAuthority(const TestAuthority&) = delete;
  TestAuthority& operator=(const TestAuthority&) = delete;

  static UnixMillis InDays(std::int64_t days) {
    const auto time = std::chrono::system_clock::now() + std::chrono::hours(24 * days);
    return {std::chrono::system_clock::to_time_t(time) * 1000};
  }
  static void Write(const std::string& file, const std::string& text) {
    std::ofstream(file, std::ios::binary) << text;
  }

  // Without hosts, a client's certificate. With negative `days`, one that has expired.
  TlsSettings Issue(const std::string& name, std::vector<std::string> hosts,
                    std::int64_t days = 10) const {
    const KeyPair pair =
        IssueCertificate(authority_, {name, std::move(hosts), InDays(-5), InDays(days)}).value();
    const TlsSettings files{path_ + "/" + name + ".crt", path_ + "/" + name + ".key",
                            path_ + "/ca.crt"};
    Write(files.cert_file, pair.certificate);
    Write(files.key_file, pair.key);
    return files;
  }

  std::shared_ptr<TlsContext> Node(TlsMode mode = TlsMode::kRequire,
                                   TlsContext::OnRefusal on_refusal = {}) const {
    TlsSettings settings = Issue("node", {"127.0.0.1", "localhost"});
    settings.mode = mode;
    return TlsContext::ForNode(settings, "127.0.0.1", std::move(on_refusal)).value();
  }

  const KeyPair& authority() const { return authority_; }
  std::string ca_file() const { return path_ + "/ca.crt"; }

 private:
  const KeyPair authority_;
  std::string path_;
};

}  // namespace seshat
