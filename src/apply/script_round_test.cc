#include "seshat/apply/script_round.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "seshat/apply/data_command_table.h"
#include "seshat/apply/gathered_rows.h"
#include "test_shard.h"

namespace seshat {
namespace {

using testing::ElementsAre;

class ScriptRoundTest : public testing::Test {
 protected:
  std::unique_ptr<ScriptRound> Begin(TestShard& shard, bool is_early = false) {
    return ScriptRound::Begin(shard.store(), {.group = kTestGroup,
                                              .term = Term(shard.term),
                                              .stamp = shard.now,
                                              .limits = shard.limits,
                                              .is_early = is_early})
        .value();
  }
  static std::string Call(ScriptRound& round, const std::vector<std::string>& words) {
    const std::vector<std::string_view> arguments(words.begin(), words.end());
    const CommandSpec& spec = **DataCommandTable().Resolve(arguments);
    return ToText(round.Call(spec, 0, arguments).value());
  }

  // An early round that reads `k`, pushes to `list` and has a session.
  std::string EarlyRound(TestShard& shard) {
    shard.RunLine("SET k 1 PX 1000");
    const std::unique_ptr<ScriptRound> round = Begin(shard, /*is_early=*/true);
    Call(*round, {"GET", "k"});
    Call(*round, {"RPUSH", "list", "a"});
    EXPECT_TRUE(round->EndRun({.session = 1, .number = 1}, Reply::Ok()));
    EXPECT_FALSE(round->is_abandoned());
    return round->Encode();
  }

  TestShard shard_;
};

// Whatever a script has seen while it ran is what its writes come to when they are applied.
TEST_F(ScriptRoundTest, WhatItWroteIsThereOnceItIsApplied) {
  shard_.RunLine("SADD set a b c d e f g h");
  shard_.RunLine("SET due 1 PX 5");
  shard_.now.value += 10;
  const std::unique_ptr<ScriptRound> round = Begin(shard_);

  const std::string popped = Call(*round, {"SPOP", "set"});
  EXPECT_EQ(Call(*round, {"GET", "due"}), "(nil)\n");
  EXPECT_EQ(Call(*round, {"INCR", "due"}), ":1\n");
  EXPECT_EQ(Call(*round, {"SCARD", "set"}), ":7\n");
  EXPECT_EQ(shard_.RunLine("SCARD set"), Reply::Integer(8)) << "nothing is written yet";
  ASSERT_TRUE(round->EndRun({.session = 1, .number = 1}, Reply::Bulk("reply")));
  EXPECT_EQ(shard_.Apply(round->Encode()), Reply::Ok());

  EXPECT_EQ(shard_.RunLine("SCARD set"), Reply::Integer(7));
  EXPECT_EQ(ToText(shard_.Run({"SISMEMBER", "set", popped.substr(1, 1)})), ":0\n");
  EXPECT_EQ(ToText(shard_.RunLine("GET due")), "\"1\"\n");
  EXPECT_EQ(shard_.Inconsistency(), "");
  EXPECT_EQ(Begin(shard_)->FindKept({.session = 1, .number = 1}).value(), Reply::Bulk("reply"));
}

TEST_F(ScriptRoundTest, NothingIsAppliedWhenSomethingHasChangedSince) {
  const std::unique_ptr<ScriptRound> round = Begin(shard_);
  EXPECT_EQ(Call(*round, {"INCR", "k"}), ":1\n");
  ASSERT_TRUE(round->EndRun({}, Reply::Ok()));

  shard_.RunLine("SET other x");

  EXPECT_EQ(shard_.Apply(round->Encode()), Reply::Null());
  EXPECT_EQ(shard_.RunLine("EXISTS k"), Reply::Integer(0));
}

TEST_F(ScriptRoundTest, AnEarlyRoundIsAppliedOnceBehindWritesOfOtherKeys) {
  const std::string round = EarlyRound(shard_);
  shard_.RunLine("SET other x");

  EXPECT_EQ(shard_.Apply(round), Reply::Ok());

  EXPECT_EQ(shard_.RunLine("LPOP list"), Reply::Bulk("a"));
  EXPECT_EQ(shard_.Apply(round), Reply::Null());
  EXPECT_EQ(shard_.Inconsistency(), "");
}

TEST_F(ScriptRoundTest, AnEarlyRoundIsNotAppliedAfterAChangeOfWhatItRead) {
  for (const char* change : {"INCR k", "DEL k", "PERSIST k", "SET list x", "FLUSHDB", "SWAPDB 0 1",
                             "SESHAT.EXPIRY HOLD"}) {
    TestShard shard;
    const std::string round = EarlyRound(shard);
    shard.RunLine(change);

    EXPECT_EQ(shard.Apply(round), Reply::Null()) << change;
  }
}

TEST_F(ScriptRoundTest, AnEarlyRoundIsNotAppliedInAnotherTerm) {
  const std::string round = EarlyRound(shard_);
  ++shard_.term;
  shard_.RunLine("SET other x");

  EXPECT_EQ(shard_.Apply(round), Reply::Null());
}

TEST_F(ScriptRoundTest, AnEarlyRoundIsNotAppliedAfterItsKeyHasExpired) {
  const std::string round = EarlyRound(shard_);
  shard_.now.value += 2000;
  shard_.RunLine("SET other x");

  EXPECT_EQ(shard_.Apply(round), Reply::Null());
}

TEST_F(ScriptRoundTest, AnEarlyRoundServesNoBlockedClient) {
  const std::string round = EarlyRound(shard_);
  std::string waiting = EncodeClientCommand(0, std::vector<std::string_view>{"BLPOP", "list", "0"});
  AppendOrigin(waiting, {.session = 7, .number = 1, .node = 1});
  shard_.Apply(waiting);

  EXPECT_EQ(shard_.Apply(round), Reply::Null());

  const std::unique_ptr<ScriptRound> next = Begin(shard_, /*is_early=*/true);
  Call(*next, {"RPUSH", "list", "a"});
  ASSERT_TRUE(next->EndRun({}, Reply::Ok()));
  EXPECT_TRUE(next->is_abandoned());
}

TEST_F(ScriptRoundTest, AnEarlyRoundIsAbandonedIfItDependsOnMoreThanSmallValues) {
  shard_.RunLine("SADD set a b c");
  shard_.Run({"SET", "long", std::string(40'000, 'x')});
  for (int i = 0; i < 100; ++i) shard_.Run({"RPUSH", "list", std::string(200, 'x')});
  const std::vector<std::vector<std::string>> commands = {{"SPOP", "set"},
                                                          {"DBSIZE"},
                                                          {"KEYS", "*"},
                                                          {"FLUSHDB"},
                                                          {"LLEN", "list"},
                                                          {"GET", "long"},
                                                          {"SESHAT.CAS", "k", "0", "v"}};

  for (const std::vector<std::string>& command : commands) {
    const std::unique_ptr<ScriptRound> round = Begin(shard_, /*is_early=*/true);
    Call(*round, command);
    EXPECT_TRUE(round->is_abandoned()) << command[0];
  }
}

TEST_F(ScriptRoundTest, GatheredRowsAreNotReadFromASnapshotThatIsBeingInstalled) {
  struct LocalShard final : ShardAccess {
    GroupId ShardOf(Slot) const override { return kTestGroup; }
    const ChangeTable* ChangesOf(GroupId) const override { return &changes; }
    bool Fetch(GroupId, const v1::FetchRequest&, v1::FetchReply&) override { return false; }
    ChangeTable changes;
  } access;
  for (int i = 0; i < 100; ++i) shard_.Run({"RPUSH", "list", std::string(200, 'x')});
  access.changes.Reopen(ReadAppliedState(shard_.store(), kTestGroup).value());
  GatheredRows rows(shard_.store(), access, {});
  const auto round = ScriptRound::Begin(shard_.store(), rows, shard_.limits, kFeatureLevelMax);
  access.changes.ExpectSnapshot();
  shard_.RunLine("LPOP list");

  Call(*round, {"LRANGE", "list", "0", "-1"});

  ASSERT_TRUE(rows.stop());
  EXPECT_EQ(rows.stop()->kind, GatheringStop::Kind::kNeedsLocks);
}

TEST_F(ScriptRoundTest, SeesNothingThatIsAppliedWhileItRuns) {
  const std::string element(200, 'x');
  for (int i = 0; i < 100; ++i) shard_.Run({"RPUSH", "list", element});
  const std::unique_ptr<ScriptRound> round = Begin(shard_);
  EXPECT_EQ(Call(*round, {"LLEN", "list"}), ":100\n");

  shard_.RunLine("DEL list");
  shard_.RunLine("SET later 1");
  shard_.RunLine("SESHAT.SETTEXT LIBRARY later text");

  EXPECT_EQ(Call(*round, {"LINDEX", "list", "50"}), ToText(Reply::Bulk(element)));
  EXPECT_EQ(Call(*round, {"KEYS", "*"}), ToText(Reply::Array({Reply::Bulk("list")})));
  EXPECT_EQ(round->FindText(TextKind::kLibrary, "later").value(), std::nullopt);
}

TEST_F(ScriptRoundTest, WhoWaitsIsServedByAScript) {
  std::string waiting = EncodeClientCommand(0, std::vector<std::string_view>{"BLPOP", "q", "0"});
  AppendOrigin(waiting, {.session = 7, .number = 1, .node = 1});
  shard_.Apply(waiting);
  const std::unique_ptr<ScriptRound> round = Begin(shard_);

  EXPECT_EQ(Call(*round, {"RPUSH", "q", "a", "b"}), ":2\n");
  ASSERT_TRUE(round->EndRun({}, Reply::Ok()));
  EXPECT_EQ(Call(*round, {"LLEN", "q"}), ":1\n") << "the next run sees it served";
  ASSERT_TRUE(round->EndRun({}, Reply::Ok()));
  shard_.Apply(round->Encode());

  ASSERT_EQ(shard_.served.size(), 1u);
  EXPECT_EQ(shard_.served[0].session, 7u);
  EXPECT_EQ(shard_.RunLine("LLEN q"), Reply::Integer(1));
}

TEST_F(ScriptRoundTest, TextsAreKept) {
  const std::unique_ptr<ScriptRound> round = Begin(shard_);
  ASSERT_TRUE(round->SetText(TextKind::kLibrary, "b", "text b"));
  ASSERT_TRUE(round->SetText(TextKind::kLibrary, "a", "text a"));
  ASSERT_TRUE(round->SetText(TextKind::kScript, "c", "text c"));
  ASSERT_TRUE(round->EndRun({}, Reply::Ok()));
  shard_.Apply(round->Encode());
  shard_.RunLine("FLUSHALL");

  const std::unique_ptr<ScriptRound> next = Begin(shard_);
  EXPECT_THAT(next->Texts(TextKind::kLibrary).value(), ElementsAre("text a", "text b"));
  EXPECT_EQ(next->FindText(TextKind::kScript, "c").value(), "text c");
  ASSERT_TRUE(next->ClearTexts(TextKind::kLibrary));
  EXPECT_THAT(next->Texts(TextKind::kLibrary).value(), testing::IsEmpty());
}

TEST(DumpedTextsTest, ComeBackAndAreChecked) {
  const std::vector<std::string> texts = {"#!lua name=a", std::string(300, 'x')};
  std::string dump = DumpTexts(texts);
  EXPECT_EQ(ReadDumpedTexts(dump), texts);
  dump[3] ^= 1;
  EXPECT_EQ(ReadDumpedTexts(dump).error().text, "ERR DUMP payload version or checksum are wrong");
}

}  // namespace
}  // namespace seshat
