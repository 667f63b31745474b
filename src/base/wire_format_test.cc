#include "seshat/base/wire_format.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <string_view>

namespace seshat {
namespace {

using namespace std::string_view_literals;

bool Decodes(std::string_view message, VarintOverflow overflow = VarintOverflow::kRefuse) {
  WireReader reader(message, overflow);
  WireField field;
  while (reader.Next(field)) {
  }
  return reader.ok();
}

TEST(WireFormatTest, FieldsAreReadBackAndDefaultsAreLeftOut) {
  std::string message;
  AppendVarintField(message, 1, 0);
  AppendBytesField(message, 2, "");
  AppendVarintField(message, 3, UINT64_MAX);
  AppendBytesElement(message, 16, "abc");

  EXPECT_EQ(message.size(), VarintFieldSize(3, UINT64_MAX) + BytesElementSize(16, 3));
  WireReader reader(message);
  WireField field;
  ASSERT_TRUE(reader.Next(field));
  EXPECT_EQ(field.number, 3u);
  EXPECT_EQ(field.varint, UINT64_MAX);
  ASSERT_TRUE(reader.Next(field));
  EXPECT_EQ(field.number, 16u);
  EXPECT_EQ(field.bytes, "abc");
  EXPECT_FALSE(reader.Next(field));
  EXPECT_TRUE(reader.ok());
}

TEST(WireFormatTest, MalformedMessagesAreRefusedWithoutAnException) {
  EXPECT_FALSE(Decodes("\x08"));                                              // no value
  EXPECT_FALSE(Decodes("\x08\x80"));                                          // truncated varint
  EXPECT_FALSE(Decodes("\x08\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x01"));  // eleven bytes
  EXPECT_FALSE(Decodes("\x0a\x02x"));                                         // truncated bytes
  EXPECT_FALSE(Decodes("\x0dxyz"));                                           // truncated fixed32
  EXPECT_FALSE(Decodes("\x0b"));                                              // a group
  EXPECT_FALSE(Decodes("\x00\x01"sv));                                        // field 0
}

TEST(WireFormatTest, TagsAndLengthsAreNotTruncatedTo32Bits) {
  EXPECT_FALSE(Decodes("\x88\x80\x80\x80\x10\x01"));
  EXPECT_FALSE(Decodes("\x0a\x81\x80\x80\x80\x10x"));
}

TEST(WireFormatTest, AVarintOfMoreThan64BitsIsAcceptedOnlyOnRequest) {
  const std::string_view message = "\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x03";

  EXPECT_FALSE(Decodes(message));
  EXPECT_TRUE(Decodes(message, VarintOverflow::kTruncate));
}

}  // namespace
}  // namespace seshat
