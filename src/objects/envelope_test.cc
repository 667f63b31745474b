#include "seshat/objects/envelope.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <xxhash.h>

#include <cstddef>
#include <string>

#include "secret_texts.h"

namespace seshat {
namespace {

using testing::HasSubstr;

constexpr const char* kTestKey = "0123456789abcdef0123456789abcdef";

Error RefusalOf(const std::string& sealed, std::string_view key, std::string_view name = "a") {
  const Result<std::string> content = UnsealObject(name, sealed, key);
  return content ? Error(ErrorCode::kIo, "accepted") : content.error();
}

std::string WithNewChecksum(std::string sealed) {
  const std::size_t at = sealed.size() - sizeof(XXH64_canonical_t);
  XXH64_canonicalFromHash(reinterpret_cast<XXH64_canonical_t*>(&sealed[at]),
                          XXH3_64bits(sealed.data(), at));
  return sealed;
}

TEST(EnvelopeTest, ContentIsCompressedAndComesBack) {
  for (const char* key : {"", kTestKey}) {
    for (const std::string& content : {std::string(), std::string(100'000, 'x')}) {
      const std::string sealed = *SealObject("a", content, key);
      EXPECT_LT(sealed.size(), 200);
      EXPECT_EQ(UnsealObject("a", sealed, key), content);
    }
  }
}

// Built from docs/formats.md with another implementation. It must stay readable.
TEST(EnvelopeTest, VersionOneIsReadable) {
  const std::string hex =
      "5345534841544f420101e6c632b61e964e1f73737373737373737373737373737373737373737373737373737373"
      "73737373347ad3481e770bc08dad90cec9ed5a4b276d68f0a4e2d61cc095308403c279169bddd99166a5903b6c42"
      "baf7df4fa8a41de18385aa054b78";
  std::string sealed;
  for (std::size_t i = 0; i < hex.size(); i += 2) {
    sealed += static_cast<char>(std::stoi(hex.substr(i, 2), nullptr, 16));
  }

  EXPECT_EQ(UnsealObject("a", sealed, kTestKey), "content");
}

TEST(EnvelopeTest, EncryptionHidesTheContentAndNeverRepeats) {
  EXPECT_FALSE(SealObject("a", "content", kTestKey)->contains("content"));
  EXPECT_NE(SealObject("a", "content", kTestKey), SealObject("a", "content", kTestKey));
  EXPECT_EQ(SealObject("a", "content", ""), SealObject("a", "content", ""));
}

TEST(EnvelopeTest, EveryFlippedBitAndTruncationIsDamage) {
  for (const char* key : {"", kTestKey}) {
    const std::string sealed = *SealObject("a", "content", key);
    for (std::size_t bit = 0; bit < 8 * sealed.size(); ++bit) {
      std::string flipped = sealed;
      flipped[bit / 8] ^= static_cast<char>(1 << bit % 8);
      EXPECT_EQ(RefusalOf(flipped, key).code(), ErrorCode::kCorruption);
      EXPECT_EQ(RefusalOf(sealed.substr(0, bit / 8), key).code(), ErrorCode::kCorruption);
    }
  }
}

TEST(EnvelopeTest, EachMistakeHasItsOwnMessage) {
  const std::string encrypted = *SealObject("a", "content", kTestKey);
  std::string plain = *SealObject("a", "content", "");

  EXPECT_THAT(RefusalOf(encrypted, "other").message(), HasSubstr("wrong key"));
  EXPECT_THAT(RefusalOf(encrypted, "").message(), HasSubstr("is encrypted"));
  EXPECT_THAT(RefusalOf(plain, kTestKey).message(), HasSubstr("not encrypted"));
  EXPECT_THAT(RefusalOf(plain, "", "b").message(), HasSubstr("another name"));
  ++plain[8];
  EXPECT_THAT(RefusalOf(WithNewChecksum(plain), "").message(), HasSubstr("newer version"));
}

TEST(EnvelopeTest, AValidChecksumDoesNotHideChangesToAnEncryptedObject) {
  const std::string sealed = *SealObject("a", "content", kTestKey);
  for (std::size_t i = 0; i < sealed.size() - 8; ++i) {
    std::string changed = sealed;
    changed[i] ^= 1;
    EXPECT_FALSE(UnsealObject("a", WithNewChecksum(changed), kTestKey)) << i;
  }
  const std::string renamed = SealObject("b", "", kTestKey)->substr(0, 18) + sealed.substr(18);
  EXPECT_THAT(RefusalOf(WithNewChecksum(renamed), kTestKey, "b").message(), HasSubstr("modified"));
}

TEST(EncryptionKeyTest, TextSurvivesEditorsAndBinaryIsExact) {
  const std::string key = kTestKey;
  std::string utf16 = "\xff\xfe";
  for (const char c : key + "\r\n") utf16 += {c, '\0'};
  for (const std::string& saved :
       {key, "\xef\xbb\xbf" + key + " \r\n", utf16, key.substr(0, 9) + "\n" + key.substr(9)}) {
    EXPECT_EQ(ParseEncryptionKey(saved), key);
  }
  const std::string binary = std::string(31, '\x81') + '\n';
  EXPECT_EQ(ParseEncryptionKey(binary), binary);
  EXPECT_FALSE(ParseEncryptionKey(key.substr(1) + "\n"));
}

}  // namespace
}  // namespace seshat
