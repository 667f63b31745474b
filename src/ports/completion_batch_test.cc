#include "seshat/ports/completion_batch.h"

#include <gtest/gtest.h>

#include <string>

#include "seshat/ports/turn.h"

namespace seshat {
namespace {

struct CompletionBatchTest : testing::Test, Clock {
  MonotonicTime Now() const override { return now; }
  UnixMillis WallNow() const override { return {}; }
  // Each completion has output, shown as a period.
  void Complete(char name) {
    CompletionBatch::Add([this, name] {
      ran += name;
      Turn::Defer(Turn::Step::kOutput, this, [this] { ran += '.'; });
    });
  }

  MonotonicTime now;
  std::string ran;
};

TEST_F(CompletionBatchTest, WithoutABatchACompletionRunsAtOnce) {
  Complete('a');

  EXPECT_EQ(ran, "a.");
}

TEST_F(CompletionBatchTest, CompletionsRunInOrderAndShareTheirOutput) {
  {
    const CompletionBatch batch(*this);
    Complete('a');
    CompletionBatch::Add([&] { Complete('b'); });
    Complete('c');
    EXPECT_EQ(ran, "");
  }
  EXPECT_EQ(ran, "abc.");
}

TEST_F(CompletionBatchTest, OtherOutputIsNotHeldBack) {
  const CompletionBatch batch(*this);

  Turn::Defer(Turn::Step::kOutput, this, [&] { ran += '.'; });

  EXPECT_EQ(ran, ".");
}

TEST_F(CompletionBatchTest, AnOldBatchIsFlushedByTheNextCompletion) {
  const CompletionBatch batch(*this);
  Complete('a');
  now = now + CompletionBatch::kAgeMax;

  Complete('b');
  Complete('c');

  EXPECT_EQ(ran, "ab.");
}

}  // namespace
}  // namespace seshat
