#include "seshat/operations/activity_history.h"

#include <gtest/gtest.h>

namespace seshat {
namespace {

MonotonicTime SampleTime(int seconds) {
  return MonotonicTime() + std::chrono::seconds(seconds);
}

TEST(ActivityHistoryTest, RatesAndQuantilesCoverOnlyTheLastInterval) {
  ActivityHistory history;

  history.Add(SampleTime(0), {.reads = {1000, {1000, 0, 0, 0}}}, {});
  history.Add(SampleTime(2), {.reads = {1100, {1000, 0, 0, 100}}, .errors = 6}, {});

  ASSERT_EQ(history.samples().size(), 1U);
  const ActivitySample& sample = history.samples().back();
  EXPECT_EQ(sample.reads, 50);
  EXPECT_EQ(sample.errors, 3);
  EXPECT_DOUBLE_EQ(*sample.read_p50_ms, 0.006);  // the middle of 4 to 8 us
  EXPECT_EQ(sample.write_p50_ms, std::nullopt);
}

TEST(ActivityHistoryTest, AResetOfTheCountersIsNoSpike) {
  ActivityHistory history;

  history.Add(SampleTime(0), {.writes = {1000, {1000}}}, {});
  history.Add(SampleTime(2), {.writes = {10, {10}}}, {});

  EXPECT_EQ(history.samples().back().writes, 5);
}

TEST(ActivityHistoryTest, TakesTheLargestLagAndTheLoadOfShardsWithALeader) {
  v1::StatusReport status;
  v1::GroupReport& group = *status.add_groups();
  group.set_commit(100);
  group.set_lag_entries(7);
  for (const unsigned match : {101U, 60U, 0U}) group.add_followers()->set_match(match);
  for (const unsigned leader : {1U, 2U, 0U}) {
    v1::ShardReport& shard = *status.add_shards();
    shard.set_leader(leader);
    shard.set_commands_per_second(10);
  }
  ActivityHistory history;

  history.Add(SampleTime(0), {}, status);
  history.Add(SampleTime(2), {}, status);

  EXPECT_EQ(history.samples().back().apply_lag_entries, 7U);
  EXPECT_EQ(history.samples().back().follower_lag_entries, 40U);
  EXPECT_EQ(history.samples().back().cluster_commands, 20);
}

TEST(ActivityHistoryTest, KeepsOnlyTheNewestSamples) {
  ActivityHistory history;

  for (int i = 0; i <= 1000; ++i) history.Add(SampleTime(i), {}, {});

  EXPECT_EQ(history.samples().size(), ActivityHistory::kSamplesMax);
  EXPECT_EQ(history.samples().back().at, SampleTime(1000));
}

}  // namespace
}  // namespace seshat
