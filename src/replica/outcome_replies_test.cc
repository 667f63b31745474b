#include <gtest/gtest.h>

#include "seshat/replica/outcome_replies.h"

namespace seshat {
namespace {

// Released nodes send and store these texts.
TEST(OutcomeRepliesTest, ReleasedTextsKeepTheirCodes) {
  EXPECT_EQ(CodeOf("CLUSTERDOWN no leader for shard 1 within 5 s; not applied"),
            ReplyCode::kNotApplied);
  EXPECT_EQ(CodeOf("TRYAGAIN a slot is locked; not applied"), ReplyCode::kNotApplied);
  EXPECT_EQ(CodeOf("MISCONF the disk is nearly full; not applied"), ReplyCode::kWritesRefused);
  EXPECT_EQ(CodeOf("UNKNOWN outcome: no result within 30 s"), ReplyCode::kOutcomeUnknown);
  EXPECT_EQ(
      CodeOf(
          "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."),
      ReplyCode::kScriptBusy);
  EXPECT_EQ(CodeOf(ExecAborted(BusyWith("FUNCTION"))), ReplyCode::kScriptBusy);
}

TEST(OutcomeRepliesTest, QuotedTextDoesNotDecideTheCode) {
  EXPECT_FALSE(DecodeOutcome(Reply::Error("ERR no such key 'a; not applied' here")).IsNotApplied());
  EXPECT_FALSE(
      DecodeOutcome(Reply::Error("ERR BUSY Redis is busy running a script.")).IsNotApplied());
  EXPECT_FALSE(DecodeOutcome(OutcomeUnknown("a step failed; not applied")).IsNotApplied());
  EXPECT_FALSE(DecodeOutcome(Reply::Bulk("; not applied")).IsNotApplied());
}

TEST(OutcomeRepliesTest, AnErrorBeforeTheDecisionBecomesNotApplied) {
  EXPECT_EQ(AsNotApplied(OutcomeUnknown("lost")), NotApplied("lost"));
  EXPECT_EQ(AsNotApplied(NotApplied("lost")), NotApplied("lost"));
  EXPECT_EQ(AsNotApplied(Reply::Error("OOM full")), Reply::Error("OOM full; not applied"));
}

}  // namespace

}  // namespace seshat
