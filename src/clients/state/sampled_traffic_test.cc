#include "seshat/clients/sampled_traffic.h"

#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "seshat/apply/data_command_table.h"
#include "seshat/clients/command_sampler.h"
#include "seshat/v1/top.pb.h"

namespace seshat {
namespace {

class SampledTrafficTest : public testing::Test {
 protected:
  // 100,000 commands take a second.
  std::uint64_t NextWeight() {
    now_ = now_ + std::chrono::microseconds(10);
    return sampler_.Next(now_, samples_per_second_);
  }
  void Add(const std::vector<std::string_view>& call, std::uint64_t weight = 1) {
    traffic_.Add(client_, *DataCommandTable().Find(call[0]), call, weight, random_, now_);
  }
  void ReadFor(int seconds, const std::string& hot, std::uint64_t percent) {
    for (int i = 0; i < seconds * 100'000; ++i) {
      const std::uint64_t weight = NextWeight();
      if (weight == 0) continue;
      const bool is_hot = random_.Chance(percent, 100);
      Add({"get", is_hot ? hot : std::to_string(random_.Below(1'000'000))}, weight);
    }
  }

  MonotonicTime now_{std::chrono::hours(1)};
  std::atomic<std::uint64_t> samples_per_second_{1000};
  Random random_{1};
  CommandSampler sampler_{2};
  ClientRecord client_{
      1, {.remote = "10.0.0.1:5", .local = "10.0.0.2:6"}, now_, std::make_shared<MemoryAccount>()};
  SampledTraffic traffic_{now_};
};

TEST_F(SampledTrafficTest, PeriodicTrafficIsCountedEvenlyFromFewSamples) {
  std::array<double, 4> by_position = {};
  int samples = 0;

  for (std::size_t i = 0; i < 1'000'000; ++i) {
    const std::uint64_t weight = NextWeight();
    by_position[i % by_position.size()] += static_cast<double>(weight);
    if (weight != 0) ++samples;
  }

  for (const double calls : by_position) EXPECT_NEAR(calls, 250'000, 20'000);
  EXPECT_NEAR(samples, 10'000, 2000);
}

TEST_F(SampledTrafficTest, LightTrafficAfterHeavyTrafficIsCountedInFullUnlessSamplingIsOff) {
  ReadFor(1, "k", 100);

  now_ = now_ + std::chrono::minutes(1);
  for (int i = 0; i < 100; ++i) ASSERT_EQ(NextWeight(), 1U);

  samples_per_second_ = 0;
  now_ = now_ + std::chrono::seconds(1);
  for (int i = 0; i < 100'000; ++i) ASSERT_EQ(NextWeight(), 0U);
}

TEST_F(SampledTrafficTest, ANewRateHoldsFromTheNextCommand) {
  const auto weight_at_rate = [&](std::uint64_t rate) {
    samples_per_second_ = rate;
    return sampler_.Next(now_, samples_per_second_);
  };

  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(weight_at_rate(0), 0U);
    EXPECT_EQ(weight_at_rate(1000), 1U);
  }
}

TEST_F(SampledTrafficTest, AKeyWithFivePercentReplacesOneThatHadEverything) {
  ReadFor(6, "before", 100);
  ReadFor(6, "now", 5);

  const v1::TrafficReport report = traffic_.Report(now_);

  EXPECT_EQ(report.keys(0).key(), "now");
  EXPECT_NEAR(static_cast<double>(report.keys(0).calls()), 25'000, 5000);
  EXPECT_LT(report.keys(1).calls(), 1000U);
  EXPECT_EQ(traffic_.Report(now_ + std::chrono::seconds(6)).calls(), 0U);
}

TEST_F(SampledTrafficTest, EveryKeyOfALongCommandHasTheSameChance) {
  std::vector<std::string_view> call(40, "other");
  call.front() = "mget";
  call.back() = "last";

  for (int i = 0; i < 2000; ++i) Add(call);

  EXPECT_NEAR(static_cast<double>(traffic_.Report(now_).keys(1).calls()), 2000, 300);
}

TEST_F(SampledTrafficTest, FrequenciesHalveEachMinute) {
  Add({"get", "k"}, 1023);
  const auto counter_after = [&](int minutes) {
    return traffic_.frequencies().CounterOf(HashOfKey(0, "k"),
                                            now_ + std::chrono::minutes(minutes));
  };

  EXPECT_EQ(counter_after(0), 80);
  EXPECT_EQ(counter_after(2), 64);
  EXPECT_EQ(counter_after(1000), 0);
}

TEST(HeavyHittersTest, ALateItemGetsPastEarlierOnesInBoundedMemory) {
  HeavyHitters<int> hitters(64);
  for (int id = 1; id <= 64; ++id) hitters.Add(id, 100 + static_cast<std::uint64_t>(id));

  for (int id = 100; id < 20'100; ++id) {
    hitters.Add(id % 10 == 0 ? 0 : id, 1);
    ASSERT_LE(hitters.items().size(), 64U);
  }

  EXPECT_GT(hitters.WeightOf(0), 1800U);
  EXPECT_LE(hitters.WeightOf(0), 2000U);
}

}  // namespace
}  // namespace seshat
