#include "seshat/net/certificates.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <openssl/evp.h>

#include <algorithm>
#include <cctype>
#include <span>
#include <utility>

#include "openssl_handles.h"

namespace seshat {
namespace {

using Extension = std::pair<int, std::string>;  // an NID and a value of x509v3_config(5)

bool IsIpAddress(const std::string& host) {
  in6_addr parsed{};
  return ::inet_pton(AF_INET, host.c_str(), &parsed) == 1 ||
         ::inet_pton(AF_INET6, host.c_str(), &parsed) == 1;
}

std::string ContentOf(BIO& memory) {
  char* data = nullptr;
  const long size = BIO_get_mem_data(&memory, &data);
  return {data, static_cast<std::size_t>(size)};
}

bool SetSubjectAndValidity(X509& certificate, const CertificateRequest& request) {
  const std::string name = request.name.substr(0, 64);
  return ASN1_INTEGER_set_uint64(X509_get_serialNumber(&certificate), RandomNumber() | 1) == 1 &&
         X509_set_version(&certificate, X509_VERSION_3) == 1 &&
         ASN1_TIME_set(X509_getm_notBefore(&certificate), request.valid_from.value / 1000) &&
         ASN1_TIME_set(X509_getm_notAfter(&certificate), request.valid_until.value / 1000) &&
         X509_NAME_add_entry_by_NID(
             X509_get_subject_name(&certificate), NID_commonName, MBSTRING_UTF8,
             reinterpret_cast<const unsigned char*>(name.c_str()), -1, -1, 0) == 1;
}

bool AddExtensions(X509& certificate, X509& issuer, std::span<const Extension> extensions) {
  X509V3_CTX context{};
  X509V3_set_ctx(&context, &issuer, &certificate, nullptr, nullptr, 0);
  return std::ranges::all_of(extensions, [&](const Extension& wanted) {
    const std::unique_ptr<X509_EXTENSION, FreeWith<X509_EXTENSION_free>> extension(
        X509V3_EXT_conf_nid(nullptr, &context, wanted.first, wanted.second.c_str()));
    return extension && X509_add_ext(&certificate, extension.get(), -1) == 1;
  });
}

// Creates a key and its certificate. Without `issuer` and `issuer_key` it is self-signed.
Result<KeyPair> Certify(const CertificateRequest& request, std::vector<Extension> extensions,
                        X509* issuer, EVP_PKEY* issuer_key) {
  const KeyHandle key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  const CertificateHandle certificate(X509_new());
  if (issuer == nullptr) {
    issuer = certificate.get();
    issuer_key = key.get();
  }
  extensions.emplace_back(NID_subject_key_identifier, "hash");
  extensions.emplace_back(NID_authority_key_identifier, "keyid");
  const BioHandle certificate_pem(BIO_new(BIO_s_mem()));
  const BioHandle key_pem(BIO_new(BIO_s_mem()));
  // Without a digest, X509_sign uses the default for the type of key.
  const bool is_made =
      key && certificate && SetSubjectAndValidity(*certificate, request) &&
      X509_set_pubkey(certificate.get(), key.get()) == 1 &&
      X509_set_issuer_name(certificate.get(), X509_get_subject_name(issuer)) == 1 &&
      AddExtensions(*certificate, *issuer, extensions) &&
      X509_sign(certificate.get(), issuer_key, /*md=*/nullptr) > 0 &&
      PEM_write_bio_X509(certificate_pem.get(), certificate.get()) == 1 &&
      PEM_write_bio_PrivateKey(key_pem.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr) ==
          1;
  if (!is_made) {
    return MakeError(ErrorCode::kIo, "cannot create a certificate: " + TakeOpenSslError());
  }
  return KeyPair{ContentOf(*certificate_pem), ContentOf(*key_pem), ExpiryOf(*certificate)};
}

}  // namespace

bool IsCertificateHost(std::string_view host) {
  if (IsIpAddress(std::string(host))) return true;
  if (host.starts_with("*.")) host.remove_prefix(2);
  const auto is_allowed = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.';
  };
  return !host.empty() && host.size() <= 250 && std::ranges::all_of(host, is_allowed) &&
         !host.starts_with('.') && !host.ends_with('.') && !host.contains("..");
}

Result<KeyPair> CreateCertificateAuthority(UnixMillis valid_from, UnixMillis valid_until) {
  // The suffix keeps two authorities apart in one CA file, while one replaces the other.
  return Certify({.name = fmt::format("Seshat CA {:08x}", RandomNumber() >> 32),
                  .valid_from = valid_from,
                  .valid_until = valid_until},
                 {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                  {NID_key_usage, "critical,keyCertSign,cRLSign"}},
                 nullptr, nullptr);
}

Result<KeyPair> IssueCertificate(const KeyPair& authority, const CertificateRequest& request) {
  const KeyHandle key = ParsePrivateKey(authority.key);
  const BioHandle reader = ReaderOf(authority.certificate);
  CertificateHandle issuer;
  do {
    issuer.reset(PEM_read_bio_X509(reader.get(), nullptr, nullptr, nullptr));
  } while (key && issuer && X509_check_private_key(issuer.get(), key.get()) != 1);
  ERR_clear_error();
  if (!key || !issuer || X509_check_ca(issuer.get()) == 0) {
    return MakeError(ErrorCode::kInvalidArgument,
                     "not a CA certificate and its key, in PEM and without a passphrase");
  }
  if (ExpiryOf(*issuer) <= request.valid_from) {
    return MakeError(ErrorCode::kInvalidArgument, "the CA certificate has expired");
  }
  CertificateRequest limited = request;
  limited.valid_until = std::min(request.valid_until, ExpiryOf(*issuer));

  std::string names;
  for (const std::string& host : request.hosts) {
    names += std::string(names.empty() ? "" : ",") + (IsIpAddress(host) ? "IP:" : "DNS:") + host;
  }
  std::vector<Extension> extensions = {
      {NID_basic_constraints, "critical,CA:FALSE"},
      {NID_key_usage, "critical,digitalSignature"},
      {NID_ext_key_usage, names.empty() ? "clientAuth" : "serverAuth,clientAuth"}};
  if (!names.empty()) extensions.emplace_back(NID_subject_alt_name, names);
  return Certify(limited, std::move(extensions), issuer.get(), key.get());
}

}  // namespace seshat
