#include "seshat/types/hyperloglog.h"

#include <gtest/gtest.h>

#include <string>

namespace seshat {
namespace {

TEST(HyperLogLogTest, EstimatesAndSizesAreThoseOfRedis) {
  struct Case {
    int elements;
    std::uint64_t estimate;  // of "e0", "e1"..., as Redis 7.0.15 gives it
    std::size_t bytes;
  };
  constexpr Case kCases[] = {{10, 10, 48},
                             {100, 100, 285},
                             {1000, 1008, 1906},
                             {10000, 9973, 12304},
                             {100000, 100853, 12304}};
  HyperLogLog value;
  value.ForgetEstimate();
  int added = 0;
  for (const Case& expected : kCases) {
    for (; added < expected.elements; ++added) value.Add("e" + std::to_string(added));

    std::string bytes = value.Encode();
    bytes.replace(5, 3, "any");  // not used, but Redis leaves them as they are

    EXPECT_EQ(value.Estimate(), expected.estimate);
    EXPECT_EQ(bytes.size(), expected.bytes);
    ASSERT_TRUE(HyperLogLog::IsOne(bytes, bytes.size()));
    EXPECT_EQ(HyperLogLog::Decode(bytes)->Encode(), bytes);
  }
}

TEST(HyperLogLogTest, AnEstimateBeyond63BitsIsTheSameOnEveryCpu) {
  std::string bytes = "HYLL";
  bytes.resize(HyperLogLog::kHeaderBytes);
  bytes.resize(12304, '\xff');
  HyperLogLog value = HyperLogLog::Decode(bytes).value();
  value.ForgetEstimate();

  EXPECT_EQ(value.Estimate(), std::uint64_t{1} << 63);
}

TEST(HyperLogLogTest, DamagedRegistersAreFound) {
  HyperLogLog value;
  value.Add("a");
  const std::string bytes = value.Encode();

  EXPECT_FALSE(HyperLogLog::Decode(bytes + '\x01').has_value());
  EXPECT_FALSE(HyperLogLog::Decode(bytes + '\x7f').has_value());
  EXPECT_FALSE(HyperLogLog::Decode(bytes.substr(0, bytes.size() - 1)).has_value());
  EXPECT_FALSE(HyperLogLog::Decode(bytes.substr(0, HyperLogLog::kHeaderBytes)).has_value());
}

}  // namespace
}  // namespace seshat
