#include <gtest/gtest.h>

#include <memory>
#include <optional>

#include "seshat/routing/future.h"

namespace seshat {
namespace {

Future<int> SumOfBoth(Future<int> first, Future<int> second, std::shared_ptr<int> /*kept*/) {
  const int one = co_await first;
  const int other = co_await second;
  co_return one + other;
}

Future<int> Doubled(Future<int> part, std::shared_ptr<int> /*kept*/) {
  const int value = co_await part;
  co_return 2 * value;
}

class FutureTest : public testing::Test {
 protected:
  FutureTest() {
    Doubled(SumOfBoth(first_, second_, frames_), frames_).Then([this](int sum) { result_ = sum; });
  }
  long LiveCoroutines() const { return frames_.use_count() - 1; }

  const std::shared_ptr<int> frames_ = std::make_shared<int>();
  Future<int> first_;
  Future<int> second_;
  std::optional<Future<int>::Promise> give_first_{PromiseOf(first_)};
  std::optional<Future<int>::Promise> give_second_{PromiseOf(second_)};
  std::optional<int> result_;
};

TEST_F(FutureTest, ResultsMayArriveInAnyOrder) {
  (*give_second_)(2);
  EXPECT_EQ(result_, std::nullopt);
  EXPECT_EQ(LiveCoroutines(), 2);

  (*give_first_)(1);

  EXPECT_EQ(result_, 6);
  EXPECT_EQ(LiveCoroutines(), 0);
}

TEST_F(FutureTest, ADroppedPromiseDestroysAllThatAwaitIt) {
  give_first_.reset();

  EXPECT_EQ(LiveCoroutines(), 0);
  (*give_second_)(2);
  EXPECT_EQ(result_, std::nullopt);
}

TEST_F(FutureTest, AwaitingAPromiseThatWasDroppedDestroysTheCoroutine) {
  give_second_.reset();
  EXPECT_EQ(LiveCoroutines(), 2);

  (*give_first_)(1);

  EXPECT_EQ(LiveCoroutines(), 0);
  EXPECT_EQ(result_, std::nullopt);
}

TEST_F(FutureTest, ACoroutineWhoseResultsAreThereEndsInsideTheCall) {
  const Future<int> ready;
  PromiseOf(ready)(4);
  std::optional<int> doubled;

  Doubled(ready, nullptr).Then([&](int value) { doubled = value; });

  EXPECT_EQ(doubled, 8);
}

}  // namespace

}  // namespace seshat
