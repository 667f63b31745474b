// What clients see of a shard's clock correction.
#include "clock_steps.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/data_command.h"
#include "test_shard.h"

namespace seshat {
namespace {

bool TakeStep(TestShard& shard, const v1::ShardStep& step) {
  const std::string bytes = step.SerializeAsString();
  const std::vector<std::string_view> arguments = {kShardStep, bytes};
  return shard.Apply(EncodeClientCommand(0, arguments)).integer == 1;
}

bool BeginCorrection(TestShard& shard, std::int64_t offset_ms, std::int64_t shift_ms) {
  v1::ShardStep step;
  step.mutable_correct_clock()->set_number(1);
  step.mutable_correct_clock()->set_offset_ms(offset_ms);
  step.mutable_correct_clock()->set_shift_ms(shift_ms);
  return TakeStep(shard, step);
}

// Returns the number of steps.
int RunShift(TestShard& shard) {
  v1::ShardStep step;
  step.set_shift_clock(true);
  int steps = 0;
  for (; TakeStep(shard, step); ++steps) {
    EXPECT_EQ(DecodeAppliedState(EncodeAppliedState(shard.applied())).value(), shard.applied());
  }
  shard.now = shard.applied().clock;
  return steps;
}

// Clients must not be able to tell `corrected_` from a shard whose clock was always right.
class ClockStepsTest : public testing::TestWithParam<std::int64_t> {
 protected:
  void Both(const std::vector<std::string>& command) {
    const Reply expected = right_.Run(command);
    EXPECT_FALSE(expected.IsError()) << expected.text;
    EXPECT_TRUE(corrected_.Run(command) == expected) << command[0] << " " << command[1];
  }
  void WriteTimes() {
    for (const char* line :
         {"SET a 1 EXAT 2000", "SET b 1 PX 5000", "SET c 1", "PEXPIREAT c 9223372036854775807",
          "SET d 1", "GETEX d PXAT 1000001", "SET e 1 PXAT 1000000", "SET f 1 PXAT 1",
          "HSET h x 1 y 2 z 3", "HPEXPIREAT h 1000001 FIELDS 1 x",
          "HSETEX h EXAT 3000 FIELDS 1 y 2", "XADD s * f 1", "XADD s * f 2", "XGROUP CREATE s g 0",
          "XGROUP CREATECONSUMER s g idle", "XREADGROUP GROUP g one STREAMS s >",
          "XCLAIM s g two 0 1000000-0 TIME 990000", "XCLAIM s g two 0 1000000-1 IDLE 70"}) {
      Both(SplitLine(line));
    }
    for (const std::string key : {"h", "s"}) {
      Both({"RESTORE", key + "2", "4000000", right_.Run({"DUMP", key}).text, "ABSTTL"});
    }
  }
  void CompareTimes() {
    for (const char* key : {"a", "b", "d", "e", "f", "h", "h2", "s", "s2"}) {
      for (const char* command : {"PTTL", "PEXPIRETIME", "DUMP"}) Both({command, key});
    }
    for (const char* line :
         {"PEXPIRETIME c", "HPTTL h2 FIELDS 3 x y z", "HPEXPIRETIME h FIELDS 3 x y z", "HLEN h",
          "XINFO STREAM s FULL", "XINFO CONSUMERS s2 g", "XPENDING s2 g - + 9"}) {
      Both(SplitLine(line));
    }
    EXPECT_EQ(corrected_.Inconsistency(), "");
  }
  void Tick() {
    ++right_.now.value;
    ++corrected_.now.value;
  }

  TestShard right_;
  TestShard corrected_;
};

TEST_P(ClockStepsTest, AllAbsoluteTimesAreWallTimes) {
  corrected_.now.value -= GetParam();
  ASSERT_TRUE(BeginCorrection(corrected_, GetParam(), 0));

  WriteTimes();

  CompareTimes();
  Tick();
  CompareTimes();
}

TEST_P(ClockStepsTest, TtlsStayAndStreamIdsRise) {
  corrected_.RunLine("SET lock 1 PX 500");
  corrected_.RunLine("SET expired 1 PX 1");
  corrected_.RunLine("XADD s * f 1");
  Tick();

  ASSERT_TRUE(BeginCorrection(corrected_, GetParam(), 0));

  EXPECT_EQ(corrected_.RunLine("PTTL lock").integer, 499);
  EXPECT_EQ(corrected_.RunLine("EXISTS expired").integer, 0);
  EXPECT_EQ(corrected_.RunLine("XADD s * f 1").text, GetParam() < 0 ? "1000000-1" : "1500001-0");
}

INSTANTIATE_TEST_SUITE_P(Offsets, ClockStepsTest, testing::Values(-500'000, 500'000));

TEST_F(ClockStepsTest, AShiftRaisesEachStoredTimeOnceInBoundedSteps) {
  WriteTimes();
  for (int i = 0; i < 150; ++i) {
    const std::string name = std::to_string(i);
    Both({"SET", name, std::string(30'000, 'v'), "EX", "50"});
    Both({"HSETEX", "h", "PX", i < 50 ? "1" : name, "FIELDS", "1", name + std::string(20'000, 'f'),
          "v"});
  }
  Tick();
  Both({"HSET", "h", "z", "expires fields, which stay stored"});

  ASSERT_TRUE(BeginCorrection(corrected_, -60'000, 60'000));
  EXPECT_EQ(corrected_.RunLine("SET a 2").turned_away, TurnedAway::kLocked);
  EXPECT_GE(RunShift(corrected_), 3);

  EXPECT_EQ(corrected_.now.value, right_.now.value + 60'000);
  for (int i = 0; i < 150; ++i) Both({"PTTL", std::to_string(i)});
  CompareTimes();
}

TEST_F(ClockStepsTest, ACorrectionAppliesOnceAndOnlyFromLevel4) {
  corrected_.level = kFeatureLevelBounded;
  EXPECT_FALSE(BeginCorrection(corrected_, 0, 1000));
  corrected_.level = kFeatureLevelResilient;
  EXPECT_TRUE(BeginCorrection(corrected_, 0, 1000));
  EXPECT_EQ(RunShift(corrected_), 1);
  EXPECT_FALSE(BeginCorrection(corrected_, 0, 1000));
}

}  // namespace
}  // namespace seshat
