// The model of expiry rejects each kind of wrong history, and accepts the nearest correct one.
#include "expiry_history.h"

#include <chrono>
#include <cstdint>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

namespace seshat {
namespace {

class ExpiryHistoryTest : public testing::Test {
 protected:
  using enum ExpiryCommand::Kind;

  // It takes 2 ms, and the clock shows simulated time.
  static ExpiryOperation At(std::int64_t ms, ExpiryCommand command, Reply reply) {
    return {.command = std::move(command),
            .called = std::chrono::milliseconds(ms),
            .returned = std::chrono::milliseconds(ms + 2),
            .reply = std::move(reply),
            .clock = {ms, ms + 2}};
  }
  static ExpiryOperation At(std::int64_t ms, ExpiryCommand command, std::int64_t reply) {
    return At(ms, std::move(command), Reply::Integer(reply));
  }
  static ExpiryOperation Unknown(std::int64_t ms, ExpiryCommand command) {
    return {.command = std::move(command), .called = std::chrono::milliseconds(ms)};
  }
  static ExpiryOperation Alive(std::int64_t ms) { return At(ms, {kGet}, Reply::Bulk("a")); }
  static ExpiryOperation Gone(std::int64_t ms) { return At(ms, {kGet}, Reply::Null()); }

  // The key starts with the value "a", and a deadline from 100 to 102.
  static bool Accepts(std::vector<ExpiryOperation> history) {
    history.push_back(At(0, {kSetPx, "a", 100}, Reply::Ok()));
    return !FindExpiryAnomaly("k", history);
  }
};

TEST_F(ExpiryHistoryTest, AKeyMustNotVanishEarly) {
  EXPECT_FALSE(Accepts({Gone(97)}));
  EXPECT_TRUE(Accepts({Gone(98)}));
  EXPECT_FALSE(Accepts({At(97, {kSetPxNx, "b", 5}, Reply::Ok())}));
  EXPECT_TRUE(Accepts({At(98, {kSetPxNx, "b", 5}, Reply::Ok())}));
}

TEST_F(ExpiryHistoryTest, AKeyMustNotOutliveItsDeadline) {
  EXPECT_TRUE(Accepts({Alive(101)}));
  EXPECT_FALSE(Accepts({Alive(102)}));
  EXPECT_FALSE(Accepts({At(102, {kPersist}, 1)}));
  EXPECT_FALSE(Accepts({At(102, {kDel}, 1)}));
}

TEST_F(ExpiryHistoryTest, AKeyMustNotReviveWhenTheClockGoesBack) {
  ExpiryOperation late = Alive(200);
  late.clock.low = 50;

  EXPECT_TRUE(Accepts({late}));
  EXPECT_TRUE(Accepts({Gone(199), late}));  // concurrent
  EXPECT_FALSE(Accepts({Gone(150), late}));
}

TEST_F(ExpiryHistoryTest, AppendAndKeepTtlKeepTheDeadline) {
  for (const auto& write : {At(10, {kAppend, "b"}, 2), At(10, {kSetKeepTtl, "b"}, Reply::Ok())}) {
    EXPECT_TRUE(Accepts({write, At(20, {kPTtl}, 80), Gone(100)}));
    EXPECT_FALSE(Accepts({write, At(20, {kPTtl}, -1)}));
    EXPECT_FALSE(Accepts({write, At(20, {kPTtl}, 90)}));
  }
}

TEST_F(ExpiryHistoryTest, SetAndPersistRemoveTheDeadline) {
  for (const auto& write : {At(10, {kPersist}, 1), At(10, {kSet, "a"}, Reply::Ok())}) {
    EXPECT_TRUE(Accepts({write, At(20, {kPTtl}, -1), Alive(500)}));
    EXPECT_FALSE(Accepts({write, Gone(500)}));
  }
}

TEST_F(ExpiryHistoryTest, AnExtensionReplacesTheDeadline) {
  for (const auto& write :
       {At(50, {kPExpire, "", 200}, 1), At(50, {kGetEx, "", 200}, Reply::Bulk("a"))}) {
    EXPECT_TRUE(Accepts({write, Alive(240), Gone(250)}));
    EXPECT_FALSE(Accepts({write, Gone(240)}));
    EXPECT_FALSE(Accepts({write, Alive(260)}));
  }
}

TEST_F(ExpiryHistoryTest, ADeadlineThatWasReadChangesOnlyByTheClockOffset) {
  const ExpiryOperation first = At(10, {kPExpireTime}, 101);
  ExpiryOperation second = At(20, {kPExpireTime}, 102);

  EXPECT_TRUE(Accepts({second}));
  EXPECT_FALSE(Accepts({first, second}));
  second.offset = {0, 1};
  EXPECT_TRUE(Accepts({first, second}));
}

TEST_F(ExpiryHistoryTest, AnUnknownWriteTakesEffectAtMostOnceAndAfterItsCall) {
  const ExpiryOperation set = Unknown(200, {kSetPx, "a", 50});

  EXPECT_TRUE(Accepts({set, Gone(300)}));
  EXPECT_TRUE(Accepts({set, Gone(300), Alive(400), Gone(500)}));
  EXPECT_FALSE(Accepts({set, Alive(400), Gone(500), Alive(600)}));
  EXPECT_FALSE(Accepts({set, Alive(150)}));
}

TEST_F(ExpiryHistoryTest, AnUnknownWriteExcusesNeitherEarlyExpiryNorRevival) {
  EXPECT_FALSE(Accepts({Unknown(10, {kPersist}), Gone(50)}));
  EXPECT_FALSE(Accepts({Unknown(10, {kPersist}), Gone(150), Alive(200)}));
}

TEST_F(ExpiryHistoryTest, TheReportEndsWithTheOperationThatDoesNotFit) {
  const std::vector history = {At(0, {kSetPx, "a", 100}, Reply::Ok()), Gone(10), Gone(20)};

  EXPECT_EQ(FindExpiryAnomaly("k", history),
            "key k: no order and no deadline explain its history:\n"
            "  0.000000 : SET k a PX 100 -> OK at 0.002000, clock 0..2\n"
            "  0.010000 : GET k -> nil at 0.012000, clock 10..12");
}

}  // namespace
}  // namespace seshat
