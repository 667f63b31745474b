// Moves of slots whose keys change faster than the target can take them.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "shards_fixture.h"

namespace seshat {
namespace {

// The slot of "{a}" moves from shard 3 to shard 2, which takes about 60 keys in a tick.
class BusyMoveTest : public ShardsTest {
 protected:
  static constexpr int kKeys = 3000;
  static constexpr int kTickMs = 50;

  BusyMoveTest() {
    Write(kKeys);
    target().applies_at_once = false;
    Change({.kind = ShardChange::Kind::kMoveSlots,
            .shard = GroupId(3),
            .to = GroupId(2),
            .slots = {SlotRange{SlotOf("a"), SlotOf("a")}}});
  }

  TestGroup& target() { return *groups_[1]; }
  static std::string Key(int write) { return fmt::format("{{a}}{}", write * 7 % kKeys); }
  static std::string Value(int write) { return fmt::format("{:0100}", write); }

  void Write(int count) {
    std::vector<Words> sets;
    for (int i = 0; i < count; ++i, ++writes_)
      sets.push_back({"SET", Key(writes_), Value(writes_)});
    replies_ += client_.Pipeline(sets);
  }
  bool AreWritesAnswered() {
    replies_ += client_.Received();
    return std::ranges::count(replies_, '\n') == writes_;
  }

  // Returns the number of ticks for which the client had to wait before the hand-over: in total,
  // and at most in a row.
  std::pair<int, int> MoveWhileWriting(int keys_per_tick) {
    int waits = 0;
    int in_a_row = 0;
    int longest = 0;
    for (int tick = 0; tick < 2000 && IsMoving(); ++tick) {
      const bool may_write = AreWritesAnswered();
      if (may_write) Write(keys_per_tick);
      waits += may_write ? 0 : 1;
      in_a_row = may_write ? 0 : in_a_row + 1;
      longest = std::max(longest, in_a_row);
      Pass(kTickMs);
      target().ApplyAll();
    }
    target().applies_at_once = true;
    target().ApplyAll();
    return {waits, longest};
  }

  void ExpectLastWrites() {
    Pass(1000);
    ASSERT_TRUE(AreWritesAnswered());
    EXPECT_FALSE(replies_.contains('-'));
    for (int write = writes_ - kKeys; write < writes_; ++write) {
      ASSERT_EQ(client_.Run({"GET", Key(write)}), fmt::format("$100\r\n{}\r\n", Value(write)));
    }
  }

  int writes_ = 0;
  std::string replies_;
};

TEST_F(BusyMoveTest, ShortPausesOfTheClientsLetItFinish) {
  const auto [waits, longest] = MoveWhileWriting(/*keys_per_tick=*/100);

  ASSERT_FALSE(IsMoving());
  EXPECT_GT(waits, longest);
  EXPECT_LE(longest * kTickMs, 1000);
  ExpectLastWrites();
}

TEST_F(BusyMoveTest, SlowerClientsWaitOnlyForTheHandOver) {
  const auto [waits, longest] = MoveWhileWriting(/*keys_per_tick=*/10);

  ASSERT_FALSE(IsMoving());
  EXPECT_EQ(waits, longest);
  ExpectLastWrites();
}

}  // namespace
}  // namespace seshat
