// SESHAT.EXPIRY in one shard. tests/process/test_held_expiry.py has several.
#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/data_command.h"
#include "test_shard.h"

namespace seshat {
namespace {

class ExpiryHoldTest : public testing::Test {
 protected:
  void SetUp() override {
    Do("SET seshat:import 1");
    Do("SESHAT.EXPIRY HOLD");
  }
  void TearDown() override { EXPECT_EQ(shard_.Inconsistency(), ""); }

  // Writes as the importer does.
  Reply Call(const std::vector<std::string>& words) {
    Reply reply = shard_.Run(words);
    if (!reply.text.starts_with("READONLY")) return reply;
    const auto revision = static_cast<std::uint64_t>(
        shard_.Run({"SESHAT.GETV", "seshat:import"}).items.at(1).integer);
    const WatchedKey watched[] = {{.key = "seshat:import", .revision = Revision(revision)}};
    const std::string commands[] = {
        EncodeClientCommand(0, std::vector<std::string_view>(words.begin(), words.end()))};
    return shard_.Apply(EncodeTransaction(watched, commands)).items.at(0);
  }

  Reply Do(std::string_view line) {
    Reply reply = Call(SplitLine(line));
    EXPECT_FALSE(reply.IsError()) << line << ": " << reply.text;
    return reply;
  }

  TestShard shard_;
};

TEST_F(ExpiryHoldTest, KeysOutliveTheirTimesUntilTheRelease) {
  for (const char* line : {"SET a 1 PX 10", "SET b 1 PXAT 5", "SET c 1", "PEXPIREAT c 5", "SET d 1",
                           "GETEX d EXAT 1", "MSETEX 1 e 1 PXAT 5", "SET later 1 PX 5001"}) {
    Do(line);
  }
  Call({"RESTORE", "f", "5", Do("DUMP b").text, "ABSTTL"});
  shard_.now.value += 5000;

  EXPECT_EQ(shard_.ExpireDue(), 0);
  EXPECT_EQ(Do("KEYS ?").items.size(), 6U);
  EXPECT_EQ(Do("GET a").text, "1");
  EXPECT_EQ(Do("INCR b").integer, 2);
  EXPECT_EQ(Do("PTTL b").integer, 0);
  EXPECT_EQ(Do("PEXPIRETIME b").integer, 5);
  EXPECT_EQ(Do("PERSIST f").integer, 1);

  Do("SESHAT.EXPIRY RELEASE");

  EXPECT_EQ(shard_.ExpireDue(), 5);
  EXPECT_EQ(Do("PTTL later").integer, 1);
  EXPECT_EQ(Do("PTTL f").integer, -1);
}

TEST_F(ExpiryHoldTest, FieldsOutliveTheirTimesUntilTheRelease) {
  for (const char* line : {"HSET h a 1 b 1 c 1", "HPEXPIREAT h 0 FIELDS 1 a",
                           "HGETEX h PX 10 FIELDS 2 b c", "HSETEX h PXAT 5 FIELDS 1 d 1"}) {
    Do(line);
  }
  shard_.now.value += 5000;
  Call({"RESTORE", "copy", "0", Do("DUMP h").text});

  EXPECT_EQ(shard_.ExpireDue(), 0);
  EXPECT_EQ(Do("HLEN copy").integer, 4);
  EXPECT_EQ(Do("HINCRBY h b 1").integer, 2);
  EXPECT_EQ(Do("HTTL h FIELDS 1 b").items.at(0).integer, 0);
  Do("HPERSIST h FIELDS 2 a d");

  Do("SESHAT.EXPIRY RELEASE");

  EXPECT_EQ(Do("HLEN h").integer, 2);
  EXPECT_EQ(Do("EXISTS copy").integer, 0);
}

TEST_F(ExpiryHoldTest, ADeletionThatWasProposedBeforeTheHoldDoesNothing) {
  Do("SET k 1 PXAT 5");
  const std::vector<ExpiringKey> keys = {{0, "k", UnixMillis{5}, shard_.applied().revision}};

  EXPECT_EQ(shard_.Apply(EncodeExpireKeys(keys)).integer, 0);
  Do("SESHAT.EXPIRY RELEASE");
  EXPECT_EQ(shard_.Apply(EncodeExpireKeys(keys)).integer, 1);
}

TEST_F(ExpiryHoldTest, FlushAllReleasesAndFlushDbDoesNot) {
  Do("FLUSHDB");
  EXPECT_EQ(shard_.RunLine("SESHAT.EXPIRY OFF").text, "ERR syntax error");
  EXPECT_EQ(Do("SESHAT.EXPIRY STATUS").text, "held");

  Do("FLUSHALL");
  EXPECT_EQ(Do("SESHAT.EXPIRY STATUS").text, "active");
}

}  // namespace
}  // namespace seshat
