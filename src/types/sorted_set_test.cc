// Sorted sets of every size against a map: the same seed gives the same commands.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/random.h"
#include "test_shard.h"

namespace seshat {
namespace {

// A sorted set as simple as it can be.
struct Model {
  std::map<std::string, int> scores = {};

  std::vector<std::pair<int, std::string>> Sorted() const {
    std::vector<std::pair<int, std::string>> members;
    for (const auto& [member, score] : scores) members.emplace_back(score, member);
    std::ranges::sort(members);
    return members;
  }
  void EraseRanks(std::size_t begin, std::size_t end) {
    const auto members = Sorted();
    for (std::size_t i = begin; i < std::min(end, members.size()); ++i) {
      scores.erase(members[i].second);
    }
  }
};

class SortedSetTest : public testing::TestWithParam<std::uint64_t> {
 protected:
  // Some are long, so that few of them need several pages.
  std::string Member() {
    const std::uint64_t n = random_.Below(GetParam());
    return fmt::format("{}{}", n, std::string(n % 10 == 0 ? GetParam() % 90 : 0, 'x'));
  }

  void Change() {
    const int score = static_cast<int>(random_.Below(20));
    const std::string member = Member();
    const std::size_t rank = random_.Below(GetParam());
    switch (random_.Below(10)) {
      case 0:
        shard_.Run({"ZREM", "z", member});
        model_.scores.erase(member);
        break;
      case 1:
        shard_.Run({"ZREMRANGEBYRANK", "z", std::to_string(rank), std::to_string(rank + 3)});
        model_.EraseRanks(rank, rank + 4);
        break;
      case 2:
        shard_.Run({"ZPOPMIN", "z", "2"});
        model_.EraseRanks(0, 2);
        break;
      default:
        shard_.Run({"ZADD", "z", std::to_string(score), member});
        model_.scores[member] = score;
        break;
    }
  }

  void ExpectTheModel() {
    const auto members = model_.Sorted();
    const Reply all = shard_.Run({"ZRANGE", "z", "0", "-1", "WITHSCORES"});
    ASSERT_EQ(all.items.size(), 2 * members.size());
    for (std::size_t i = 0; i < members.size(); ++i) {
      const auto& [score, member] = members[i];
      EXPECT_EQ(all.items[2 * i].text, member);
      EXPECT_EQ(all.items[2 * i + 1].number, score);
    }
    for (std::size_t i = 0; i < members.size(); i += 1 + members.size() / 9) {
      EXPECT_EQ(shard_.Run({"ZRANK", "z", members[i].second}).integer,
                static_cast<std::int64_t>(i));
    }
    const auto in_range = std::ranges::count_if(
        members, [](const auto& member) { return member.first > 3 && member.first <= 8; });
    EXPECT_EQ(shard_.RunLine("ZCOUNT z (3 8").integer, in_range);
    EXPECT_EQ(shard_.Inconsistency(), "");
  }

  Random random_{GetParam()};
  TestShard shard_;
  Model model_;
};

TEST_P(SortedSetTest, BehavesAsAMap) {
  for (int round = 0; round < 10; ++round) {
    for (std::uint64_t i = 0; i < GetParam() / 2; ++i) Change();
    ExpectTheModel();
  }
}

TEST_P(SortedSetTest, CountsRangesOfMembersWithOneScore) {
  std::set<std::string> members = {"", std::string(1, '\0'), "\xff"};
  for (std::uint64_t i = 0; i < GetParam(); ++i) members.insert(Member());
  for (const std::string& member : members) shard_.Run({"ZADD", "z", "-7", member});

  for (int i = 0; i < 50; ++i) {
    const std::string bound = i == 0 ? "" : Member();
    EXPECT_EQ(shard_.Run({"ZLEXCOUNT", "z", "-", "(" + bound}).integer,
              std::distance(members.begin(), members.lower_bound(bound)));
    EXPECT_EQ(shard_.Run({"ZLEXCOUNT", "z", "(" + bound, "+"}).integer,
              std::distance(members.upper_bound(bound), members.end()));
  }
}

TEST_P(SortedSetTest, AScanMissesNothingThatStays) {
  for (std::uint64_t i = 0; i < 2 * GetParam(); ++i) Change();
  std::map<std::string, int> stayed = model_.scores;
  std::set<std::string> seen;
  std::string cursor = "0";

  do {
    const Reply reply = shard_.Run({"ZSCAN", "z", cursor, "COUNT", "7"});
    cursor = reply.items[0].text;
    const std::vector<Reply>& items = reply.items[1].items;
    for (std::size_t i = 0; i < items.size(); i += 2) seen.insert(items[i].text);
    for (int i = 0; i < 5; ++i) Change();
    std::erase_if(stayed, [&](const auto& entry) { return !model_.scores.contains(entry.first); });
  } while (cursor != "0");

  for (const auto& [member, score] : stayed) EXPECT_TRUE(seen.contains(member)) << member;
}

TEST(SortedSetRangeTest, ARemovedRangeOfAnyLengthLeavesBothTrees) {
  constexpr int kMembers = 6000;
  for (const FeatureLevel level : {kFeatureLevelResilient, kFeatureLevelMax}) {
    for (const int removed : {2, 300, 5000}) {
      TestShard shard;
      shard.level = level;
      Words add = {"ZADD", "z"};
      for (int i = 0; i < kMembers; ++i) add.insert(add.end(), 2, std::to_string(i));
      shard.Run(add);

      EXPECT_EQ(shard.RunLine(fmt::format("ZREMRANGEBYRANK z 1 {}", removed)).integer, removed);

      EXPECT_EQ(shard.RunLine("ZCARD z").integer, kMembers - removed);
      EXPECT_EQ(shard.RunLine(fmt::format("ZRANK z {}", removed + 1)).integer, 1);
      EXPECT_TRUE(shard.RunLine(fmt::format("ZSCORE z {}", removed)).IsNull());
      EXPECT_EQ(std::ssize(shard.RunLine("ZSCAN z 0 COUNT 9999").items[1].items),
                2 * (kMembers - removed));
      EXPECT_EQ(shard.Inconsistency(), "");
    }
  }
}

INSTANTIATE_TEST_SUITE_P(Members, SortedSetTest, testing::Values(10, 150, 500));

}  // namespace
}  // namespace seshat
