#include "seshat/ports/disk_meter.h"

#include <gtest/gtest.h>

#include <chrono>
#include <optional>

namespace seshat {
namespace {

using std::chrono::milliseconds;

class DiskMeterTest : public testing::Test, Clock {
 protected:
  MonotonicTime Now() const override { return now; }
  UnixMillis WallNow() const override { return {}; }
  void Time(TimedOperation operation, Duration took, std::size_t bytes = 0) {
    const DiskMeter::Timer timer(meter, operation, bytes);
    now = now + took;
  }

  MonotonicTime now;
  DiskMeter meter{*this};
};

TEST_F(DiskMeterTest, AnOperationCountsWhileItIsOpenAndOnceAfterwards) {
  std::optional<DiskMeter::Timer> timer(std::in_place, meter, TimedOperation::kLogSync);
  Time(TimedOperation::kOther, milliseconds(700));
  EXPECT_EQ(meter.TakeSample().oldest_open, milliseconds(700));

  timer.reset();
  const DiskSample sample = meter.TakeSample();

  EXPECT_EQ(sample.oldest_open, Duration(0));
  EXPECT_EQ(sample.log_syncs.value(), milliseconds(700));
  EXPECT_EQ(sample.reads.value(), Duration(0));
  EXPECT_EQ(meter.TakeSample().log_syncs.value(), Duration(0));
}

TEST_F(DiskMeterTest, CachedReadsDoNotHideASlowOne) {
  for (int i = 0; i < 1000; ++i) Time(TimedOperation::kRead, std::chrono::microseconds(5));
  Time(TimedOperation::kRead, milliseconds(200));

  EXPECT_GT(meter.TakeSample().reads.value(), milliseconds(190));
}

TEST_F(DiskMeterTest, ALargeSyncIsNotSlow) {
  Time(TimedOperation::kLogSync, milliseconds(3000), 500 << 20);

  EXPECT_EQ(meter.TakeSample().log_syncs.value(), std::chrono::microseconds(1));
}

TEST_F(DiskMeterTest, ARestartForgetsAPause) {
  const DiskMeter::Timer timer(meter, TimedOperation::kRead);
  Time(TimedOperation::kRead, milliseconds(5000));

  meter.Restart();
  now = now + milliseconds(1);
  const DiskSample sample = meter.TakeSample();

  EXPECT_EQ(sample.oldest_open, milliseconds(1));
  EXPECT_EQ(sample.reads.value(), Duration(0));
}

}  // namespace
}  // namespace seshat
