#include "seshat/net/tls_context.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "openssl_handles.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

// A system's whole bundle of CAs has about 200 KiB.
constexpr std::size_t kPemBytesMax = 4 << 20;

// One of the three files, for messages.
struct PemFile {
  std::string_view setting;
  std::string_view path;

  std::unexpected<Error> Invalid(std::string_view why) const {
    ERR_clear_error();
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("{} = \"{}\": {}", setting, path, why));
  }
};

struct PemFiles {
  explicit PemFiles(const TlsSettings& settings)
      : certificate{"tls.cert_file", settings.cert_file},
        key{"tls.key_file", settings.key_file},
        ca{"tls.ca_cert_file", settings.ca_cert_file} {}

  PemFile certificate;
  PemFile key;
  PemFile ca;
};

Result<std::string> ReadPemFile(const PemFile& file) {
  // O_NONBLOCK: a named pipe without a writer must not hang the caller.
  const int descriptor = ::open(std::string(file.path).c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (descriptor < 0) return file.Invalid(std::strerror(errno));
  ::fcntl(descriptor, F_SETFL, 0);
  std::string text;
  std::array<char, 8192> buffer;
  ssize_t count = 0;
  while (text.size() <= kPemBytesMax &&
         (count = ::read(descriptor, buffer.data(), buffer.size())) > 0) {
    text.append(buffer.data(), static_cast<std::size_t>(count));
  }
  const int error = errno;
  ::close(descriptor);
  if (count < 0) return file.Invalid(std::strerror(error));
  if (text.size() > kPemBytesMax) return file.Invalid("the file is larger than 4 MiB");
  if (text.empty()) return file.Invalid("the file is empty");
  if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff")) {
    return file.Invalid("the file is UTF-16; save it as ASCII");
  }
  if (!text.contains("-----BEGIN ")) {
    return file.Invalid("the file is not PEM; convert DER or PKCS#12 with the openssl command");
  }
  return text;
}

Result<std::vector<CertificateHandle>> ParseCertificates(const PemFile& file,
                                                         std::string_view pem) {
  std::vector<CertificateHandle> certificates;
  const BioHandle reader = ReaderOf(pem);
  while (X509* const next = PEM_read_bio_X509(reader.get(), nullptr, nullptr, nullptr)) {
    certificates.emplace_back(next);
  }
  if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
    return file.Invalid("a certificate is damaged or incomplete: " + TakeOpenSslError());
  }
  ERR_clear_error();
  if (certificates.empty()) return file.Invalid("the file has no certificate");
  return certificates;
}

// gRPC clients insist on "h2". Connection::AcceptTls sets the application data for them.
int SelectProtocol(SSL* ssl, const unsigned char** chosen, unsigned char* chosen_size,
                   const unsigned char* offered, unsigned offered_size, void* /*unused*/) {
  static constexpr std::array<unsigned char, 3> kHttp2 = {2, 'h', '2'};
  const bool is_chosen =
      SSL_get_app_data(ssl) != nullptr && offered_size > 0 &&
      SSL_select_next_proto(const_cast<unsigned char**>(chosen), chosen_size, kHttp2.data(),
                            kHttp2.size(), offered, offered_size) == OPENSSL_NPN_NEGOTIATED;
  return is_chosen ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_NOACK;
}

std::shared_ptr<SSL_CTX> NewOpenSslContext() {
  std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_method()), SSL_CTX_free);
  SESHAT_CHECK(context != nullptr);
  if (SSL_CTX_get_min_proto_version(context.get()) < TLS1_2_VERSION) {
    SSL_CTX_set_min_proto_version(context.get(), TLS1_2_VERSION);
  }
  // Without resumption, every connection is verified against the current time and the current CAs.
  // Every protocol above delimits its messages, so a missing close_notify truncates nothing unseen.
  SSL_CTX_set_options(context.get(),
                      SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_IGNORE_UNEXPECTED_EOF);
  SSL_CTX_set_num_tickets(context.get(), 0);
  SSL_CTX_set_session_cache_mode(context.get(), SSL_SESS_CACHE_OFF);
  SSL_CTX_set_mode(context.get(), SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_read_ahead(context.get(), 1);
  SSL_CTX_set_alpn_select_cb(context.get(), SelectProtocol, nullptr);
  return context;
}

std::string CertificateFingerprint(const X509& certificate) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned size = 0;
  X509_digest(&certificate, EVP_sha256(), digest.data(), &size);
  return {digest.begin(), digest.begin() + size};
}

Status UseAuthorities(const PemFile& file, TlsCredentials& credentials) {
  SESHAT_TRY_ASSIGN(const auto authorities, ParseCertificates(file, credentials.ca_pem));
  for (const CertificateHandle& authority : authorities) {
    credentials.ca_fingerprints.insert(CertificateFingerprint(*authority));
    if (X509_STORE_add_cert(SSL_CTX_get_cert_store(credentials.openssl.get()), authority.get()) !=
        1) {
      return file.Invalid(TakeOpenSslError());
    }
  }
  return {};
}

// cert-manager writes the highest CA that it knows, which may be an intermediate one.
// Pre: the chain to send is built, so that it is not cut off at such a CA.
Status TrustIntermediates(const PemFile& file, TlsCredentials& credentials) {
  SESHAT_TRY_ASSIGN(const auto authorities, ParseCertificates(file, credentials.ca_pem));
  for (const CertificateHandle& authority : authorities) {
    X509* const ca = authority.get();
    const auto is_issuer = [ca](const CertificateHandle& other) {
      return X509_check_issued(other.get(), ca) == X509_V_OK;
    };
    if (X509_check_ca(ca) == 0 || std::ranges::any_of(authorities, is_issuer)) continue;
    X509_STORE_set_flags(SSL_CTX_get_cert_store(credentials.openssl.get()),
                         X509_V_FLAG_PARTIAL_CHAIN);
    // OpenSSL checks neither the purpose nor the expiry of a TRUSTED CERTIFICATE.
    if (X509_check_purpose(ca, X509_PURPOSE_SSL_SERVER, 1) <= 0 ||
        X509_cmp_current_time(X509_get0_notAfter(ca)) <= 0) {
      continue;
    }
    const BioHandle writer(BIO_new(BIO_s_mem()));
    if (X509_add1_trust_object(ca, OBJ_nid2obj(NID_server_auth)) != 1 ||
        PEM_write_bio_X509_AUX(writer.get(), ca) != 1) {
      return file.Invalid(TakeOpenSslError());
    }
    std::string pem(BIO_ctrl_pending(writer.get()), '\0');
    BIO_read(writer.get(), pem.data(), static_cast<int>(pem.size()));
    credentials.trusted_intermediates_pem += pem;
  }
  return {};
}

Status UseKeyPair(const PemFiles& files, const TlsCredentials& credentials) {
  SSL_CTX* const context = credentials.openssl.get();
  SESHAT_TRY_ASSIGN(const auto chain,
                    ParseCertificates(files.certificate, credentials.certificate_pem));
  const KeyHandle key = ParsePrivateKey(credentials.key_pem);
  if (!key) {
    return files.key.Invalid(credentials.key_pem.contains("ENCRYPTED")
                                 ? "the key has a passphrase; remove it with `openssl pkey`"
                                 : "the file has no private key, or it is damaged");
  }
  if (X509_check_private_key(chain.front().get(), key.get()) != 1) {
    return files.key.Invalid(fmt::format("the key does not belong to the first certificate in {}",
                                         files.certificate.path));
  }
  const auto add_to_chain = [context](const CertificateHandle& intermediate) {
    return SSL_CTX_add1_chain_cert(context, intermediate.get()) == 1;
  };
  if (SSL_CTX_use_certificate(context, chain.front().get()) != 1 ||
      SSL_CTX_use_PrivateKey(context, key.get()) != 1 ||
      !std::all_of(chain.begin() + 1, chain.end(), add_to_chain)) {
    return files.certificate.Invalid(TakeOpenSslError());
  }
  // Otherwise every handshake would build the chain, and send the root too. If this fails, the
  // chain stays as the file has it.
  SSL_CTX_build_cert_chain(context, SSL_BUILD_CHAIN_FLAG_UNTRUSTED | SSL_BUILD_CHAIN_FLAG_NO_ROOT);
  ERR_clear_error();
  return {};
}

// Verifies a node's certificate as the other nodes will, and fills in what is known about it.
Status VerifyNodeCertificate(const PemFiles& files, const std::string& host,
                             TlsCredentials& credentials) {
  SSL_CTX* const context = credentials.openssl.get();
  X509* const certificate = SSL_CTX_get0_certificate(context);
  STACK_OF(X509)* intermediates = nullptr;
  SSL_CTX_get0_chain_certs(context, static_cast<void*>(&intermediates));
  const std::unique_ptr<X509_STORE_CTX, FreeWith<X509_STORE_CTX_free>> check(X509_STORE_CTX_new());
  X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context), certificate, intermediates);
  X509_STORE_CTX_set_purpose(check.get(), X509_PURPOSE_SSL_SERVER);
  if (X509_verify_cert(check.get()) != 1) {
    const int error = X509_STORE_CTX_get_error(check.get());
    const bool lacks_issuer = error == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY;
    return files.certificate.Invalid(fmt::format(
        "not a valid server certificate of a CA in {}: {}{}", files.ca.path,
        X509_verify_cert_error_string(error),
        lacks_issuer ? "; use the right CA, or append the intermediate certificates" : ""));
  }
  const STACK_OF(X509)* const chain = X509_STORE_CTX_get0_chain(check.get());
  const int root = sk_X509_num(chain) - 1;
  credentials.ca_expiry = ExpiryOf(*sk_X509_value(chain, root));
  credentials.expiry = ExpiryOf(*certificate);
  for (int i = 1; i < root; ++i) {
    credentials.expiry = std::min(credentials.expiry, ExpiryOf(*sk_X509_value(chain, i)));
  }
  for (int i = 0; i <= root; ++i) {
    credentials.chain_fingerprints.insert(CertificateFingerprint(*sk_X509_value(chain, i)));
  }
  credentials.names_host = NamesHost(*certificate, host);
  if (!credentials.names_host) {
    credentials.warnings.push_back(
        fmt::format("the certificate in {} does not name {}, so other nodes cannot connect to this "
                    "one",
                    files.certificate.path, host));
  }
  if (X509_check_purpose(certificate, X509_PURPOSE_SSL_CLIENT, 0) != 1) {
    credentials.warnings.push_back(
        fmt::format("the certificate in {} lacks the extended key usage clientAuth, which backups "
                    "need unless tls.auth_clients is no",
                    files.certificate.path));
  }
  ERR_clear_error();
  return {};
}

}  // namespace

Result<std::set<std::string>> ReadCertificateFingerprints(std::string_view setting,
                                                          std::string_view path) {
  const PemFile file{setting, path};
  SESHAT_TRY_ASSIGN(const std::string pem, ReadPemFile(file));
  SESHAT_TRY_ASSIGN(const auto certificates, ParseCertificates(file, pem));
  std::set<std::string> fingerprints;
  for (const CertificateHandle& each : certificates) {
    fingerprints.insert(CertificateFingerprint(*each));
  }
  return fingerprints;
}

TlsContext::TlsContext(TlsSettings settings, std::string host, OnRefusal on_refusal)
    : settings_(std::move(settings)), host_(std::move(host)), on_refusal_(std::move(on_refusal)) {}

Result<std::shared_ptr<TlsContext>> TlsContext::ForNode(TlsSettings settings, std::string host,
                                                        OnRefusal on_refusal) {
  std::shared_ptr<TlsContext> context(
      new TlsContext(std::move(settings), std::move(host), std::move(on_refusal)));
  SESHAT_TRY(context->Reload());
  return context;
}

Result<std::shared_ptr<TlsContext>> TlsContext::ForClient(TlsSettings settings) {
  if (settings.ca_cert_file.empty() || settings.cert_file.empty() != settings.key_file.empty()) {
    return MakeError(ErrorCode::kInvalidArgument,
                     "TLS needs --tls-ca-cert-file, and both or neither of --tls-cert-file and "
                     "--tls-key-file");
  }
  return ForNode(std::move(settings), "");
}

Result<bool> TlsContext::Reload() {
  const PemFiles files(settings_);
  const bool has_certificate = !host_.empty() || !settings_.cert_file.empty();
  const auto next = std::make_shared<TlsCredentials>();
  SESHAT_TRY_ASSIGN(next->ca_pem, ReadPemFile(files.ca));
  if (has_certificate) {
    SESHAT_TRY_ASSIGN(next->certificate_pem, ReadPemFile(files.certificate));
    SESHAT_TRY_ASSIGN(next->key_pem, ReadPemFile(files.key));
  }
  const std::shared_ptr<const TlsCredentials> current = credentials();
  if (current && current->ca_pem == next->ca_pem && current->key_pem == next->key_pem &&
      current->certificate_pem == next->certificate_pem) {
    return false;
  }

  next->openssl = NewOpenSslContext();
  SESHAT_TRY(UseAuthorities(files.ca, *next));
  if (has_certificate) SESHAT_TRY(UseKeyPair(files, *next));
  SESHAT_TRY(TrustIntermediates(files.ca, *next));
  if (!host_.empty()) SESHAT_TRY(VerifyNodeCertificate(files, host_, *next));
  // Open connections would hide this mistake until the next restart of another node.
  if (current && current->names_host && !next->names_host) {
    return files.certificate.Invalid(
        fmt::format("the certificate does not name {}, which other nodes dial", host_));
  }
  MutexLock lock(mutex_);
  credentials_ = next;
  return true;
}

std::shared_ptr<const TlsCredentials> TlsContext::credentials() const {
  MutexLock lock(mutex_);
  return credentials_;
}

void TlsContext::Report(const TlsRefusal& refusal) const {
  if (on_refusal_) on_refusal_(refusal);
}

}  // namespace seshat
