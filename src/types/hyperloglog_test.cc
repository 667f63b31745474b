#include "seshat/types/hyperloglog.h"

#include <gtest/gtest.h>

#include <string>

namespace seshat {
namespace {

bool Add(HyperLogLog& value, std::string_view element) {
  return value.Add({&element, 1});
}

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
  int added = 0;
  for (const Case& expected : kCases) {
    for (; added < expected.elements; ++added) Add(value, "e" + std::to_string(added));

    std::string bytes = value.bytes();
    bytes.replace(5, 3, "any");  // not used, but Redis leaves them as they are

    EXPECT_EQ(value.Estimate(), expected.estimate);
    EXPECT_EQ(bytes.size(), expected.bytes);
    ASSERT_TRUE(HyperLogLog::IsOne(bytes, bytes.size()));
    HyperLogLog copy = HyperLogLog::Decode(bytes).value();
    copy.Assign(value.registers());
    EXPECT_EQ(copy.bytes(), bytes);
    EXPECT_EQ(HyperLogLog::EstimateOf(value.registers()), expected.estimate);
  }
}

TEST(HyperLogLogTest, BothFormsHaveTheSameRegistersAndEstimateAfterEachElement) {
  HyperLogLog sparse;
  HyperLogLog dense;
  dense.Assign({}, /*is_dense=*/true);

  for (int i = 0; i < 1000; ++i) {
    const std::string element = std::to_string(i * i % 997);

    ASSERT_EQ(Add(sparse, element), Add(dense, element));
    ASSERT_EQ(sparse.Estimate(), dense.Estimate());
  }
  EXPECT_FALSE(sparse.is_dense());
  EXPECT_EQ(sparse.registers(), dense.registers());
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
  Add(value, "a");
  const std::string bytes = value.bytes();

  EXPECT_FALSE(HyperLogLog::Decode(bytes + '\x01').has_value());
  EXPECT_FALSE(HyperLogLog::Decode(bytes + '\x7f').has_value());
  EXPECT_FALSE(HyperLogLog::Decode(bytes.substr(0, bytes.size() - 1)).has_value());
  EXPECT_FALSE(HyperLogLog::Decode(bytes.substr(0, HyperLogLog::kHeaderBytes)).has_value());
}

}  // namespace
}  // namespace seshat
