// Keys of rows, and what must not be taken for a row. testdata/rows.txt has whole rows.
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <cstdint>
#include <string>

#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/tree_page.h"
#include "seshat/keyspace/value.h"

namespace seshat {
namespace {

using std::string_literals::operator""s;

// The slot of "k" is 7629 = 0x1dcd, its hash 0x4fda881d.
TEST(RowFormatTest, KeysStayAsTheyAre) {
  EXPECT_EQ(ValueRowKey(RowKind::kValue, 0, "k"), "\x01\x00\x1d\xcd\x4f\xda\x88\x1dk"s);
  EXPECT_EQ(ValueRowKey(RowKind::kMembers, 15, "k"), "\x02\x0f\x1d\xcd\x4f\xda\x88\x1dk"s);
  EXPECT_EQ(PageRowKey(3, 0x0102, 5), "\x03\x03\0\0\0\0\0\0\x01\x02\0\0\0\0\0\0\0\x05"s);
  EXPECT_EQ(ExpiryRowKey(1, UnixMillis{0x0102030405060708}, "k"),
            "\x04\x01\x01\x02\x03\x04\x05\x06\x07\x08\x1d\xcdk"s);
  EXPECT_EQ(kAppliedRowKey,
            "\xff\xff"
            "applied");
  EXPECT_EQ(kWatchedRowKey,
            "\xff\xff"
            "watched");
}

TEST(RowFormatTest, HeadsStayAsTheyAre) {
  std::string bytes;
  WriteHead(bytes, {.type = ValueType::kSortedSet,
                    .revision = Revision(0x0102),
                    .expires_at = UnixMillis{3},
                    .tree = 4,
                    .last_page = 5,
                    .has_members = true});

  EXPECT_EQ(bytes,
            "\x74\x02\x01\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0"s);
}

// Lists have neither keys nor hints.
TEST(RowFormatTest, PagesOfListsStayAsTheyAre) {
  std::string bytes = TreePage::Empty(0, Order::kPosition);
  TreePageEditor(bytes, 0).Insert(0, {}, "b");
  TreePageEditor(bytes, 0).Insert(0, {}, "aa");

  EXPECT_EQ(bytes,
            "\0\0\x02\0"
            "aab"
            "\x06\0\0\0\x07\0\0\0"s);
}

RC_GTEST_PROP(RowFormatProperty, KeysParseToWhatTheyWereMadeOf, (const std::string& user_key)) {
  const int database = *rc::gen::inRange(0, kPlaceCount);
  const std::string value_key = ValueRowKey(RowKind::kValue, database, user_key);
  const RowKeyParts value = ParseRowKey(value_key).value();
  RC_ASSERT(value.kind == RowKind::kValue);
  RC_ASSERT(value.database == database);
  RC_ASSERT(value.user_key == user_key);

  const UnixMillis expires_at{*rc::gen::nonNegative<std::int64_t>()};
  const std::string expiry_key = ExpiryRowKey(database, expires_at, user_key);
  const RowKeyParts expiry = ParseRowKey(expiry_key).value();
  RC_ASSERT(expiry.kind == RowKind::kExpiry);
  RC_ASSERT(expiry.database == database);
  RC_ASSERT(expiry.expires_at == expires_at);
  RC_ASSERT(expiry.user_key == user_key);

  const std::string page_key = PageRowKey(database, 7, 9);
  const RowKeyParts page = ParseRowKey(page_key).value();
  RC_ASSERT(page.kind == RowKind::kPage);
  RC_ASSERT(page.database == database);
  RC_ASSERT(page.tree == 7U && page.page == 9U);
}

TEST(RowFormatTest, OtherKeysAreNamedInTheError) {
  const auto error_of = [](const std::string& row_key) {
    const auto row = ParseRowKey(row_key);
    return row.has_value() ? "none" : std::string(row.error().message());
  };

  for (const std::string& row_key : {""s, "\x01"s, "\0\0xxk"s, "\x05\0xxk"s, "\x01\xf0xxk"s,
                                     "\x01\xffxxk"s, std::string(kAppliedRowKey)}) {
    EXPECT_EQ(error_of(row_key),
              "row " + PrintableKey(row_key) + " is of no kind that this version knows");
  }
  EXPECT_EQ(error_of("\x01\0\0\x01hashk"s),
            "row \\x01\\x00\\x00\\x01hashk is under another slot than its key's");
  EXPECT_EQ(error_of("\x01\0\x1d\xcdhashk"s),
            "row \\x01\\x00\\x1d\\xcdhashk is under another hash than its key's");
  EXPECT_EQ(error_of("\x02\0\0"s), "row \\x02\\x00\\x00 is too short");
  EXPECT_EQ(error_of("\x03\0k"s), "row \\x03\\x00k is not as long as the key of a page");
  EXPECT_EQ(error_of("\x04\0\x80\0\0\0\0\0\0\0\x1d\xcdk"s),
            "row \\x04\\x00\\x80\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x1d\\xcdk has an expiry past "
            "the end of time");
}

TEST(RowFormatTest, OtherHeadsAreNotSound) {
  EXPECT_TRUE(
      HasSoundHead("\x01"
                   "revision"));
  for (const std::string& bytes : {""s, "\x01revisio"s, "\x00revision"s, "\x08revision"s,
                                   "\x81revision"s, "\x06revision"s + std::string(47, 's'),
                                   "\x11revisionexpires"s, "\x11revisionexpires\x80"s}) {
    EXPECT_FALSE(HasSoundHead(bytes)) << testing::PrintToString(bytes);
  }
}

TEST(RowFormatTest, PrintableKeysHideNothingAndStayShort) {
  EXPECT_EQ(PrintableKey("a\"\\\n"), "a\\x22\\x5c\\x0a");
  EXPECT_EQ(PrintableKey(std::string(65, 'x')), std::string(64, 'x') + "... (65 bytes)");
}

TEST(AppliedStateTest, ABudgetWithoutItsFeatureLevelIsRefused) {
  EXPECT_TRUE(DecodeAppliedState("\x08\x03"));
  EXPECT_FALSE(DecodeAppliedState("\x08\x03\x88\x01\x01"));
}

TEST(AppliedStateTest, DataOfAnotherVersionIsRefused) {
  const auto error_of = [](std::string_view bytes) { return DecodeAppliedState(bytes).error(); };

  EXPECT_EQ(error_of("\x08\x01\x10\x05").code(), ErrorCode::kFailedPrecondition);
  EXPECT_EQ(error_of("\x08\x01\x10\x05").message(),
            "the data has format 1, this node knows format 3: convert it with `seshat migrate`");
  EXPECT_EQ(error_of("\x08\x04").message(),
            "the data has format 4, this node knows format 3: it was written by a newer Seshat");
  for (std::string_view bytes : {"", "\x10\x05", "\x08\x02\x3a\x02\x08\x10", "x"}) {
    EXPECT_EQ(error_of(bytes).code(), ErrorCode::kCorruption) << testing::PrintToString(bytes);
  }
}

TEST(AppliedStateTest, ComesBackAsItWas) {
  AppliedState state{.index = LogIndex(1),
                     .term = Term(2),
                     .clock = UnixMillis{3},
                     .revision = Revision(4),
                     .last_tree = 5};
  state.databases[0] = {.key_count = 6, .volatile_count = 7, .digest = 8};
  state.databases[15].key_count = 9;

  EXPECT_EQ(DecodeAppliedState(EncodeAppliedState(state)).value(), state);
}

}  // namespace
}  // namespace seshat
