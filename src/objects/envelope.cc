#include "seshat/objects/envelope.h"

#include <fmt/format.h>
#include <openssl/evp.h>
#include <xxhash.h>
#include <zstd.h>

#include <cstddef>
#include <cstdint>
#include <utility>

#include "seshat/base/hmac.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

constexpr std::string_view kEnvelopeMagic = "SESHATOB";
constexpr char kEnvelopeVersion = 1;
constexpr char kCipherNone = 0;
constexpr char kCipherAesGcm = 1;
constexpr std::size_t kHashBytes = sizeof(XXH64_canonical_t);
constexpr std::size_t kSaltBytes = 32;
constexpr std::size_t kKeyCheckBytes = 16;
constexpr std::size_t kTagBytes = 16;
constexpr int kCompressionLevel = 1;

constexpr std::size_t kVersionAt = kEnvelopeMagic.size();
constexpr std::size_t kCipherAt = kVersionAt + 1;
constexpr std::size_t kNameHashAt = kCipherAt + 1;
constexpr std::size_t kPlainHeaderBytes = kNameHashAt + kHashBytes;
constexpr std::size_t kEncryptedHeaderBytes = kPlainHeaderBytes + kSaltBytes + kKeyCheckBytes;

std::string HashOf(std::string_view bytes) {
  XXH64_canonical_t hash;
  XXH64_canonicalFromHash(&hash, XXH3_64bits(bytes.data(), bytes.size()));
  return {reinterpret_cast<const char*>(hash.digest), kHashBytes};
}

std::string KeyCheck(std::string_view key, const std::string& salt) {
  return HmacSha256(key, "check" + salt).substr(0, kKeyCheckBytes);
}

enum class CipherDirection { kDecrypt = 0, kEncrypt = 1 };

// Works in place on `sealed`, which is header, body and tag. False if the tag is wrong.
// Each object has a key of its own, so the nonce can be constant.
bool RunCipher(CipherDirection direction, std::string_view name, std::string_view key,
               std::string& sealed) {
  constexpr unsigned char kNonce[12] = {};
  const std::string object_key =
      HmacSha256(key, "key" + sealed.substr(0, kEncryptedHeaderBytes) + std::string(name));
  auto* const body = reinterpret_cast<unsigned char*>(sealed.data()) + kEncryptedHeaderBytes;
  const auto body_bytes = static_cast<int>(sealed.size() - kEncryptedHeaderBytes - kTagBytes);
  unsigned char* const tag = body + body_bytes;
  const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> cipher(EVP_CIPHER_CTX_new(),
                                                                               EVP_CIPHER_CTX_free);
  const auto pass_tag = [&](int control) {
    return EVP_CIPHER_CTX_ctrl(cipher.get(), control, kTagBytes, tag) == 1;
  };
  const bool encrypts = direction == CipherDirection::kEncrypt;
  int written = 0;
  return EVP_CipherInit_ex(cipher.get(), EVP_aes_256_gcm(), nullptr,
                           reinterpret_cast<const unsigned char*>(object_key.data()), kNonce,
                           static_cast<int>(direction)) == 1 &&
         EVP_CipherUpdate(cipher.get(), body, &written, body, body_bytes) == 1 &&
         (encrypts || pass_tag(EVP_CTRL_GCM_SET_TAG)) &&
         EVP_CipherFinal_ex(cipher.get(), tag, &written) == 1 &&
         (!encrypts || pass_tag(EVP_CTRL_GCM_GET_TAG));
}

std::unexpected<Error> Damaged(std::string_view finding) {
  return MakeError(ErrorCode::kCorruption, fmt::format("the object is damaged: {}", finding));
}

// Returns the body, which lies in `sealed`.
Result<std::string_view> Decrypt(std::string_view name, std::string& sealed, std::string_view key) {
  if (sealed[kCipherAt] == kCipherNone) {
    if (key.empty()) return std::string_view(sealed).substr(kPlainHeaderBytes);
    return MakeError(ErrorCode::kPermissionDenied,
                     "the object is not encrypted, but a key file was given");
  }
  if (sealed[kCipherAt] != kCipherAesGcm || sealed.size() < kEncryptedHeaderBytes + kTagBytes) {
    return Damaged("invalid header");
  }
  if (key.empty()) {
    return MakeError(ErrorCode::kPermissionDenied,
                     "the object is encrypted; give its key with --archive-key-file");
  }
  if (!EqualInConstantTime(KeyCheck(key, sealed.substr(kPlainHeaderBytes, kSaltBytes)),
                           sealed.substr(kPlainHeaderBytes + kSaltBytes, kKeyCheckBytes))) {
    return MakeError(ErrorCode::kPermissionDenied,
                     "wrong key: the object was encrypted with another key file");
  }
  if (!RunCipher(CipherDirection::kDecrypt, name, key, sealed)) {
    return Damaged("it was modified after it was encrypted");
  }
  sealed.resize(sealed.size() - kTagBytes);
  return std::string_view(sealed).substr(kEncryptedHeaderBytes);
}

Result<std::string> Decompress(std::string_view frame) {
  // zstd's values for "unknown" and "error" are above the limit too.
  const std::uint64_t size = ZSTD_getFrameContentSize(frame.data(), frame.size());
  if (size > kObjectBytesMax) return Damaged("invalid size");
  std::string content(size, '\0');
  if (ZSTD_decompress(content.data(), size, frame.data(), frame.size()) != size) {
    return Damaged("it cannot be decompressed");
  }
  return content;
}

// Threads: thread-safe.
class EnvelopeStore final : public ObjectStore {
 public:
  EnvelopeStore(std::shared_ptr<ObjectStore> store, std::string key)
      : store_(std::move(store)), key_(std::move(key)) {}

  Status Put(std::string_view name, std::string_view content) override {
    SESHAT_TRY_ASSIGN(const std::string sealed, Naming(name, SealObject(name, content, key_)));
    return store_->Put(name, sealed);
  }
  Result<std::string> Get(std::string_view name) override {
    SESHAT_TRY_ASSIGN(std::string sealed, store_->Get(name));
    return Naming(name, UnsealObject(name, std::move(sealed), key_));
  }
  Result<ObjectPage> List(std::string_view prefix, std::string_view after) override {
    return store_->List(prefix, after);
  }
  Status Delete(std::string_view name) override { return store_->Delete(name); }
  void Cancel() override { store_->Cancel(); }
  std::string Location() const override { return store_->Location(); }

 private:
  Result<std::string> Naming(std::string_view name, Result<std::string> result) const {
    if (result) return result;
    return std::unexpected(
        std::move(result).error().WithContext(fmt::format("{}/{}", Location(), name)));
  }

  const std::shared_ptr<ObjectStore> store_;
  const std::string key_;
};

}  // namespace

Result<std::string> SealObject(std::string_view name, std::string_view content,
                               std::string_view key) {
  if (content.size() > kObjectBytesMax) {
    return MakeError(ErrorCode::kInvalidArgument, "the object is larger than 1 GiB");
  }
  std::string sealed(kEnvelopeMagic);
  sealed += {kEnvelopeVersion, key.empty() ? kCipherNone : kCipherAesGcm};
  sealed += HashOf(name);
  if (!key.empty()) {
    const std::string salt = UnpredictableBytes(kSaltBytes);
    sealed += salt + KeyCheck(key, salt);
  }
  const std::size_t header_bytes = sealed.size();
  const std::size_t room = ZSTD_compressBound(content.size());
  sealed.resize(header_bytes + room + kTagBytes + kHashBytes);
  const std::size_t body_bytes = ZSTD_compress(sealed.data() + header_bytes, room, content.data(),
                                               content.size(), kCompressionLevel);
  if (ZSTD_isError(body_bytes) != 0) {
    return MakeError(ErrorCode::kResourceExhausted, ZSTD_getErrorName(body_bytes));
  }
  sealed.resize(header_bytes + body_bytes + (key.empty() ? 0 : kTagBytes));
  if (!key.empty() && !RunCipher(CipherDirection::kEncrypt, name, key, sealed)) {
    return MakeError(ErrorCode::kIo, "OpenSSL could not encrypt the object");
  }
  sealed += HashOf(sealed);
  return sealed;
}

Result<std::string> UnsealObject(std::string_view name, std::string sealed, std::string_view key) {
  if (sealed.size() < kPlainHeaderBytes + kHashBytes || !sealed.starts_with(kEnvelopeMagic)) {
    return MakeError(ErrorCode::kCorruption, "the object is damaged, or Seshat did not write it");
  }
  // The checksum comes first, so that damage is never reported as a wrong key or a newer version.
  const std::string checksum = sealed.substr(sealed.size() - kHashBytes);
  sealed.resize(sealed.size() - kHashBytes);
  if (checksum != HashOf(sealed)) return Damaged("checksum mismatch");
  if (sealed[kVersionAt] != kEnvelopeVersion) {
    return MakeError(ErrorCode::kFailedPrecondition, "the object needs a newer version of Seshat");
  }
  if (sealed.substr(kNameHashAt, kHashBytes) != HashOf(name)) {
    return MakeError(ErrorCode::kCorruption,
                     "the object was written under another name, or belongs to another cluster");
  }
  SESHAT_TRY_ASSIGN(const std::string_view frame, Decrypt(name, sealed, key));
  return Decompress(frame);
}

std::shared_ptr<ObjectStore> WithEnvelope(std::shared_ptr<ObjectStore> store, std::string key) {
  return std::make_shared<EnvelopeStore>(std::move(store), std::move(key));
}

}  // namespace seshat
