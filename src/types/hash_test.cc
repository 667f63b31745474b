// What golden dialogues cannot show of hashes: large ones, and many calls.
#include "seshat/types/hash.h"

#include <gtest/gtest.h>

#include <map>
#include <set>
#include <string>
#include <vector>

#include "seshat/base/random.h"
#include "test_shard.h"

namespace seshat {
namespace {

std::string Field(std::uint64_t n) {
  return "field" + std::to_string(n);
}

void AddFields(TestShard& shard, std::uint64_t first, std::uint64_t end) {
  std::vector<std::string> command = {"HSET", "h"};
  for (std::uint64_t n = first; n < end; ++n) {
    command.push_back(Field(n));
    command.push_back(std::to_string(n));
  }
  shard.Run(command);
}

TEST(HashTest, AScanMissesNoFieldThatStays) {
  constexpr std::uint64_t kStaying = 600;  // a small hash comes at once
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    Random random(seed);
    TestShard shard;
    AddFields(shard, 0, kStaying);
    std::set<std::string> seen;
    std::string cursor = "0";
    std::uint64_t calls = 0;
    do {
      const Reply reply = shard.Run({"HSCAN", "h", cursor, "COUNT", "7"});
      cursor = reply.items[0].text;
      for (std::size_t i = 0; i < reply.items[1].items.size(); i += 2) {
        seen.insert(reply.items[1].items[i].text);
      }
      const std::uint64_t first = kStaying + random.Below(5000);
      AddFields(shard, first, first + 20);
      shard.Run({"HDEL", "h", Field(kStaying + random.Below(5000))});
    } while (++calls < 10000 && cursor != "0");

    EXPECT_GT(calls, 10U);
    for (std::uint64_t n = 0; n < kStaying; ++n) EXPECT_TRUE(seen.contains(Field(n))) << n;
  }
}

TEST(HashTest, BecomesLargeWhereRedisChangesItsEncoding) {
  TestShard shard;
  const auto is_large = [&] {
    return shard.Run({"HSCAN", "h", "0", "COUNT", "1"}).items[0].text != "0";
  };

  AddFields(shard, 0, 512);
  EXPECT_FALSE(is_large());
  EXPECT_EQ(shard.Run({"HKEYS", "h"}).items[511].text, Field(511));
  AddFields(shard, 512, 513);
  EXPECT_TRUE(is_large());
  shard.Run({"HDEL", "h", Field(0), Field(1)});
  EXPECT_TRUE(is_large());

  shard.Run({"DEL", "h"});
  shard.Run({"HSET", "h", std::string(64, 'f'), std::string(64, 'v'), "a", "b"});
  EXPECT_FALSE(is_large());
  shard.Run({"HSET", "h", "a", std::string(65, 'v')});
  EXPECT_TRUE(is_large());
}

TEST(HashTest, RandomFieldsAreSpreadEvenly) {
  TestShard shard;
  AddFields(shard, 0, 1000);
  std::map<std::string, int> picked;
  for (int i = 0; i < 200; ++i) {
    const Reply fields = shard.Run({"HRANDFIELD", "h", "100"});
    ASSERT_EQ(fields.items.size(), 100U);
    for (const Reply& field : fields.items) ++picked[field.text];
  }

  EXPECT_EQ(picked.size(), 1000U);
  for (const auto& [field, times] : picked) EXPECT_LT(times, 60) << field;  // 20 are expected
}

TEST(HashTest, RepliesAreBounded) {
  TestShard shard;
  shard.Run({"HSET", "h", "f", std::string(1 << 20, 'v')});

  EXPECT_TRUE(shard.Run({"HRANDFIELD", "h", "-100", "WITHVALUES"}).IsError());
  EXPECT_TRUE(shard.Run({"HRANDFIELD", "h", "-9223372036854775807"}).IsError());
  EXPECT_EQ(shard.Run({"HLEN", "h"}).integer, 1);
}

}  // namespace
}  // namespace seshat
