#include "seshat/resp/outcome_replies.h"

#include <gtest/gtest.h>

#include "seshat/resp/reply_decoder.h"
#include "seshat/resp/reply_encoder.h"

namespace seshat {
namespace {

ReplyOutcome OutcomeOf(const char* error) {
  return Reply::Error(error).outcome;
}

// Released nodes send and store these texts.
TEST(OutcomeRepliesTest, ReleasedTextsKeepTheirOutcomes) {
  using enum ReplyOutcome;
  EXPECT_EQ(OutcomeOf("CLUSTERDOWN no leader for shard 1 within 5 s; not applied"), kNotApplied);
  EXPECT_EQ(OutcomeOf("MISCONF the disk is nearly full; not applied"), kWritesRefused);
  EXPECT_EQ(OutcomeOf("UNKNOWN outcome: no result within 30 s"), kUnknown);
  EXPECT_EQ(OutcomeOf("UNKNOWN outcome: the command was applied, but the replies"), kReplyDropped);
  EXPECT_EQ(OutcomeOf("BUSY Redis is busy running a script. You can only call"), kScriptBusy);
  EXPECT_EQ(ExecAborted(BusyWith("FUNCTION")).outcome, kScriptBusy);
  EXPECT_EQ(Reply::Error("TRYAGAIN a slot is locked; not applied").turned_away,
            TurnedAway::kLockedAlone);
}

TEST(OutcomeRepliesTest, QuotedTextDoesNotDecideTheOutcome) {
  EXPECT_FALSE(Reply::Error("ERR no such key 'a; not applied' here").IsNotApplied());
  EXPECT_FALSE(Reply::Error("ERR BUSY Redis is busy running a script.").IsNotApplied());
  EXPECT_FALSE(OutcomeUnknown("a step failed; not applied").IsNotApplied());
  EXPECT_FALSE(Reply::Bulk("; not applied").IsNotApplied());
  EXPECT_EQ(RoomNeededBy(Reply::Bulk(NoRoomFor(300).text)), 0);
}

TEST(OutcomeRepliesTest, AnErrorFromAnotherNodeHasTheSameOutcome) {
  for (const Reply& sent : {ReplyOf(TurnedAway::kBehind), NoRoomFor(300), ReplyDropped("it was"),
                            NotApplied("no leader"), WritesRefused("the disk is full")}) {
    std::string bytes;
    EncodeReply(sent, RespVersion::kResp2, bytes);
    RespDecoder decoder;
    decoder.Feed(bytes);

    EXPECT_EQ(decoder.Next().value(), sent);
  }
}

TEST(OutcomeRepliesTest, ARejectionForRoomGivesTheSizeOfTheReply) {
  EXPECT_EQ(NoRoomFor(300).turned_away, TurnedAway::kNoRoom);
  EXPECT_EQ(RoomNeededBy(NoRoomFor(300)), 300);
  EXPECT_EQ(RoomNeededBy(ReplyOf(TurnedAway::kNoRoom)), 0);
}

TEST(OutcomeRepliesTest, AnErrorBeforeTheDecisionBecomesNotApplied) {
  EXPECT_EQ(AsNotApplied(OutcomeUnknown("lost")), NotApplied("lost"));
  EXPECT_EQ(AsNotApplied(NotApplied("lost")), NotApplied("lost"));
  EXPECT_EQ(AsNotApplied(Reply::Error("OOM full")), Reply::Error("OOM full; not applied"));
}

}  // namespace
}  // namespace seshat
