#include "seshat/base/hmac.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include "seshat/base/check.h"

namespace seshat {
namespace {

unsigned char* Bytes(std::string& text) {
  return reinterpret_cast<unsigned char*>(text.data());
}
const unsigned char* Bytes(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

std::string DigestBy(const EVP_MD* algorithm, std::string_view bytes) {
  std::string digest(static_cast<std::size_t>(EVP_MD_get_size(algorithm)), '\0');
  SESHAT_CHECK(EVP_Digest(bytes.data(), bytes.size(), Bytes(digest), nullptr, algorithm, nullptr) ==
               1);
  return digest;
}

}  // namespace

std::string Sha1(std::string_view bytes) {
  // EVP_sha1() would look the algorithm up in each call, which takes longer than a short script.
  static const EVP_MD* const algorithm = EVP_MD_fetch(nullptr, "SHA1", nullptr);
  return DigestBy(algorithm, bytes);
}

std::string Sha256(std::string_view bytes) {
  return DigestBy(EVP_sha256(), bytes);
}

std::string HmacSha256(std::string_view key, std::string_view message) {
  std::string digest(EVP_MAX_MD_SIZE, '\0');
  unsigned int size = 0;
  const unsigned char* made = HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                                   Bytes(message), message.size(), Bytes(digest), &size);
  SESHAT_CHECK(made != nullptr);
  digest.resize(size);
  return digest;
}

bool EqualInConstantTime(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

std::string UnpredictableBytes(std::size_t count) {
  std::string bytes(count, '\0');
  // Without entropy no proof is worth anything, and there is nothing to fall back to.
  SESHAT_CHECK(RAND_bytes(Bytes(bytes), static_cast<int>(count)) == 1);
  return bytes;
}

}  // namespace seshat
