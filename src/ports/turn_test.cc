#include "seshat/ports/turn.h"

#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <string>

namespace seshat {
namespace {

using enum Turn::Step;

struct TurnTest : testing::Test {
  // The name of an action is also its queue.
  void Defer(Turn::Step step, const char* name) {
    Turn::Defer(step, name, [this, name] { ran += name; });
  }

  const char* const a = "a";
  const char* const b = "b";
  std::string ran;
};

TEST_F(TurnTest, OutsideATurnAnActionRunsAtOnceAndItsOwnActionsAfterIt) {
  Turn::Defer(kWork, this, [&] {
    Defer(kOutput, b);
    Defer(kOutput, b);
    ran += a;
  });

  EXPECT_EQ(ran, "ab");
}

TEST_F(TurnTest, EachQueueIsServedOnceAtTheEnd) {
  {
    const Turn turn;
    for (const char* name : {a, b, a, b}) Defer(kOutput, name);
    EXPECT_EQ(ran, "");
  }
  EXPECT_EQ(ran, "ab");
}

TEST_F(TurnTest, OutputWaitsForAllWork) {
  Turn turn;
  Defer(kOutput, b);
  Turn::Defer(kWork, this, [&] {
    Defer(kOutput, b);
    Defer(kWork, a);
  });

  turn.End();

  EXPECT_EQ(ran, "ab");
  EXPECT_FALSE(turn.HasActions());
}

TEST_F(TurnTest, AQueueThatIsFilledAfterItWasServedIsServedAgain) {
  Turn turn;
  Defer(kOutput, a);
  Turn::Defer(kOutput, this, [&] { Defer(kOutput, a); });
  Defer(kOutput, b);

  turn.End();

  EXPECT_EQ(ran, "aba");
}

TEST_F(TurnTest, FlushingTheOutputLeavesTheWork) {
  const Turn turn;
  Defer(kWork, a);
  Defer(kOutput, b);

  Turn::FlushOutput();

  EXPECT_EQ(ran, "b");
}

// Each handler takes `step`.
struct ScriptedLoop final : Clock {
  MonotonicTime Now() const override { return now; }
  UnixMillis WallNow() const override { return {}; }
  std::size_t run_one() { return poll_one(); }
  std::size_t poll_one() {
    if (ready.empty()) return 0;
    ready.front()();
    ready.pop_front();
    now = now + step;
    return 1;
  }

  std::deque<std::function<void()>> ready;
  Duration step{0};
  MonotonicTime now;
};

TEST_F(TurnTest, ALoopsReadyHandlersShareATurn) {
  ScriptedLoop loop;
  loop.ready.assign(100, [&] { Defer(kOutput, a); });

  RunInTurns(loop, loop);

  EXPECT_EQ(ran, "a");
}

TEST_F(TurnTest, ABusyLoopStillEndsItsTurns) {
  ScriptedLoop loop;
  loop.step = std::chrono::milliseconds(1);
  loop.ready.assign(6, [&] { Defer(kOutput, a); });

  RunInTurns(loop, loop);

  EXPECT_EQ(ran, "aaa");
}

}  // namespace
}  // namespace seshat
