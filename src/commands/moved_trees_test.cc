// MOVE of a large value leaves its pages in the place of another database.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/base/random.h"
#include "seshat/keyspace/key_layout.h"
#include "test_shard.h"

namespace seshat {
namespace {

// A string that is written here has more than 256 pages, most of them absent.
constexpr std::uint64_t kFarOffset = 5'000'000;

MemoryStateStore::Rows RowsUnder(TestShard& shard, std::string_view prefix) {
  MemoryStateStore::Rows rows = shard.store().Contents(kTestGroup);
  std::erase_if(rows, [&](const auto& row) { return !row.first.starts_with(prefix); });
  return rows;
}

void AddMembers(TestShard& shard, int count) {
  std::vector<std::string> words{"ZADD", "board"};
  for (int i = 0; i < count; ++i) {
    words.push_back(std::to_string(i));
    words.push_back(fmt::format("{:01000}", i));
  }
  ASSERT_EQ(shard.Run(words), Reply::Integer(count));
}

std::string EncodeLine(int database, std::string_view line) {
  const std::vector<std::string> words = SplitLine(line);
  return EncodeClientCommand(database, std::vector<std::string_view>(words.begin(), words.end()));
}

std::string RandomLine(Random& random) {
  const std::uint64_t key = random.Below(3);
  const std::uint64_t other = random.Below(3);
  const std::uint64_t choice = random.Below(40);
  if (choice < 12) return fmt::format("SETRANGE {} {} {}", key, other * kFarOffset, random.Next());
  if (choice < 26) return fmt::format("MOVE {} {}", key, other);
  if (choice < 31) return "FLUSHDB";
  if (choice < 33) return fmt::format("DEL {}", key);
  if (choice < 35) return fmt::format("SWAPDB {} {}", key, other);
  if (choice < 37) return fmt::format("RENAME {} {}", key, other);
  if (choice < 39) return fmt::format("COPY {} {} DB {} REPLACE", key, other, random.Below(3));
  return "FLUSHALL";
}

std::string StringsOf(TestShard& shard) {
  std::string text;
  for (shard.database = 0; shard.database < 3; ++shard.database) {
    for (std::uint64_t i = 0; i < 9; ++i) {
      const std::uint64_t offset = i % 3 * kFarOffset;
      text += ToText(shard.RunLine(fmt::format("GETRANGE {} {} {}", i / 3, offset, offset + 20)));
    }
  }
  return text;
}

TEST(MovedTreesTest, ALargeValueMovesWithinASmallBudgetAndKeepsItsPages) {
  TestShard shard;
  AddMembers(shard, 5000);
  const MemoryStateStore::Rows pages = RowsUnder(shard, RowPrefix(RowKind::kPage, 0));
  shard.command_bytes_max = 1 << 20;

  ASSERT_EQ(shard.RunLine("MOVE board 1"), Reply::Integer(1));

  EXPECT_EQ(shard.RunLine("EXISTS board"), Reply::Integer(0));
  EXPECT_EQ(shard.RunLine("FLUSHDB"), Reply::Ok());
  EXPECT_TRUE(RowsUnder(shard, RowPrefix(RowKind::kPage, 0)) == pages);
  shard.database = 1;
  EXPECT_EQ(shard.RunLine(fmt::format("ZRANK board {:01000}", 4321)), Reply::Integer(4321));
  EXPECT_EQ(shard.Inconsistency(), "");
}

TEST(MovedTreesTest, AValueThatShrinksIntoItsRootLeavesNoRowBehind) {
  TestShard shard;
  AddMembers(shard, 5000);
  shard.RunLine("MOVE board 1");
  ASSERT_EQ(RowsUnder(shard, kMovedTreeRowPrefix).size(), 2U);
  shard.database = 1;

  shard.RunLine("ZPOPMIN board 4999");

  EXPECT_EQ(shard.RunLine("ZCARD board"), Reply::Integer(1));
  EXPECT_TRUE(RowsUnder(shard, kMovedTreeRowPrefix).empty());
  EXPECT_EQ(shard.Inconsistency(), "");
}

TEST(MovedTreesTest, RandomHistoriesGiveTheSameValuesAsCopyingBelowLevel3) {
  int flushes_beside_moved_trees = 0;
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    SCOPED_TRACE(testing::Message() << "seed " << seed);
    Random random(seed);
    TestShard moving;
    TestShard copying;
    copying.level = kFeatureLevelShards;
    moving.command_bytes_max = 16 << 20;
    for (int round = 0; round < 40; ++round) {
      const bool has_moved_trees = !RowsUnder(moving, kMovedTreeRowPrefix).empty();
      std::vector<std::string> commands;  // of one batch
      for (std::uint64_t left = 1 + random.Below(8); left > 0; --left) {
        const std::string line = RandomLine(random);
        flushes_beside_moved_trees += has_moved_trees && line == "FLUSHDB" ? 1 : 0;
        commands.push_back(EncodeLine(static_cast<int>(random.Below(3)), line));
      }

      if (random.Chance(1, 10)) {
        // Exceeds the budget, so everything before it is rolled back.
        commands.push_back(EncodeLine(5, "SETBIT large 100000000 1"));
        commands.push_back(EncodeLine(5, "BITOP NOT inverse large"));
        ASSERT_TRUE(moving.Apply(EncodeTransaction({}, commands)).IsError());
      } else {
        const std::string transaction = EncodeTransaction({}, commands);
        ASSERT_EQ(moving.Apply(transaction), copying.Apply(transaction));
      }

      ASSERT_EQ(moving.Inconsistency(), "");
      ASSERT_EQ(StringsOf(moving), StringsOf(copying));
      ASSERT_TRUE(RowsUnder(copying, kMovedTreeRowPrefix).empty());
    }
  }
  EXPECT_GT(flushes_beside_moved_trees, 100);
}

}  // namespace
}  // namespace seshat
