#include "seshat/routing/credit_queue.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <map>
#include <memory>
#include <vector>

namespace seshat {
namespace {

using testing::ElementsAre;

class CreditQueueTest : public testing::Test {
 protected:
  void TearDown() override { queue_->Clear(); }

  // A waiter that expires is noted with its negated name.
  void Acquire(int name, CreditAmount amount, MonotonicTime until = kNever) {
    queue_->Acquire(amount, until, [this, name](Credit credit) {
      started_.push_back(credit ? name : -name);
      held_[name] = std::move(credit);
    });
  }
  void Finish(int name) { const Credit ended = std::move(held_.at(name)); }

  const std::shared_ptr<CreditQueue> queue_ = std::make_shared<CreditQueue>(CreditAmount{3, 100});
  std::vector<int> started_;
  std::map<int, Credit> held_;
};

TEST_F(CreditQueueTest, SmallWorkDoesNotOvertakeLargeWork) {
  Acquire(1, {1, 60});
  Acquire(2, {1, 60});
  Acquire(3, {1, 1});
  Acquire(4, {2, 1});

  EXPECT_THAT(started_, ElementsAre(1));
  EXPECT_FALSE(queue_->TryAcquire({1, 1}));
  Finish(1);
  EXPECT_THAT(started_, ElementsAre(1, 2, 3));
  Finish(3);
  EXPECT_THAT(started_, ElementsAre(1, 2, 3, 4));
}

TEST_F(CreditQueueTest, AnAmountOverTheBoundRunsAlone) {
  Acquire(1, {1, 1});
  Acquire(2, {1, 1000});
  Acquire(3, {1, 1});

  Finish(1);

  EXPECT_THAT(started_, ElementsAre(1, 2));
}

TEST_F(CreditQueueTest, AWaiterThatExpiresMakesWayForTheNext) {
  const MonotonicTime until{std::chrono::seconds(5)};
  Acquire(1, {1, 60});
  Acquire(2, {1, 60}, until);
  Acquire(3, {1, 1});

  queue_->Expire(until);

  EXPECT_THAT(started_, ElementsAre(1, -2, 3));
}

TEST_F(CreditQueueTest, WorkThatEndsAtOnceDoesNotRecurse) {
  Acquire(1, {3, 0});
  int count = 0;
  for (int i = 0; i < 200'000; ++i) queue_->Acquire({3, 0}, kNever, [&](Credit) { ++count; });

  Finish(1);

  EXPECT_EQ(count, 200'000);
}

}  // namespace
}  // namespace seshat
